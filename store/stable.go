package store

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/store/fault"
)

// The keys under which hashicorp/raft keeps a vote. It writes the term first
// and the candidate second, in two transactions: a crash between them leaves
// the new term beside the old candidate, who would then be granted a vote
// without the check of its log (hashicorp/raft issue 661).
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteCand = "LastVoteCand"
	keyVote     = "quorate-vote" // term (8 bytes, big endian), then candidate
)

// Both are followed by a checksum (package checksum). A release without that reads the first 8 bytes of a
// term, and takes the checksum for a part of the candidate, who then isn't granted the same vote twice.

var errNotFound = errors.New("not found") // hashicorp/raft compares the text

// readTerm returns the term of a replica, 0 if it has none, and whether it can be trusted.
func readTerm(s raft.StableStore) (term uint64, ok bool, err error) {
	b, err := s.Get([]byte(keyTerm))
	if err != nil {
		return 0, true, unlessNotFound(err)
	}
	if len(b) != 8 {
		b, _ = checksum.Cut(keyTerm, b)
	}
	if len(b) != 8 {
		return 0, false, nil
	}
	return binary.BigEndian.Uint64(b), true, nil
}

func writeTerm(s raft.StableStore, term uint64) error {
	return s.Set([]byte(keyTerm), checksum.Append(keyTerm, binary.BigEndian.AppendUint64(nil, term)))
}

// vote is the last one that a replica gave.
type vote struct {
	term uint64
	cand []byte // address; nil: it never voted
}

// readVote returns the last vote of a replica and whether it can be trusted.
func readVote(s raft.StableStore) (v vote, ok bool, err error) {
	b, err := s.Get([]byte(keyVote))
	if err != nil {
		return v, true, unlessNotFound(err)
	}
	if content, state := checksum.Cut(keyVote, b); state != checksum.Missing {
		b = content
	}
	if len(b) < 8 {
		return v, false, nil
	}
	for _, c := range b[8:] {
		if c <= ' ' || c > '~' { // an address has none of these: it is a damaged checksum
			return v, false, nil
		}
	}
	return vote{binary.BigEndian.Uint64(b), b[8:]}, true, nil
}

// unlessNotFound returns an error of a stable store, or nil if it only says that there is no such key.
func unlessNotFound(err error) error {
	if err == nil || err.Error() == errNotFound.Error() {
		return nil
	}
	return err
}

// checkTerm makes sure that a replica goes on in a term that isn't older than its vote, its log and its
// snapshot. One that is was damaged; then these show how far the replica had come. It may have
// heard of a newer term but has done nothing in it.
func (f *Files) checkTerm(lastIndex uint64, snaps []*raft.SnapshotMeta, log hclog.Logger) error {
	var last uint64
	if lastIndex > 0 {
		var entry raft.Log
		if err := f.Log.GetLog(lastIndex, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", lastIndex, err)
		}
		last = entry.Term
	}
	for _, s := range snaps {
		last = max(last, s.Term)
	}
	term, right, err := readTerm(f.Stable)
	if err != nil {
		return fmt.Errorf("read term: %w", err)
	}
	v, voteRight, err := readVote(f.Stable)
	if err != nil {
		return fmt.Errorf("read vote: %w", err)
	}
	if (!right || term == 0 && last > 1) && (!voteRight || v.cand == nil) {
		return errors.New("the replica's term and vote are damaged or missing: wipe the whole data directory to rejoin as a new node")
	}
	if !voteRight {
		log.Warn("the last vote was damaged: the replica does not vote in this term", "term", term)
	}
	// A replica that began with files has a snapshot of term 1 and no term.
	if least := max(v.term, last); !right || voteRight && v.term > term || last > max(term, 1) {
		log.Warn("the term was damaged: recovered it from the vote and the log", "found", term, "now", least)
		return writeTerm(f.Stable, least)
	}
	return nil
}

// voteStore is a stable store that writes the term and the candidate of a vote in one record.
//
// In the term in which a replica starts, it votes only for the candidate in that record, or for none.
// A stored term therefore prevents a second vote, and an election need not wait for the record. That
// halves its flushes. The record is written afterwards, as the copy that repairs a damaged term.
//
// The stored term may be ahead of the library's (see expectElection). That is safe, because a replica
// that restarts with it has only skipped a term.
type voteStore struct {
	raft.StableStore
	mu      sync.Mutex
	loaded  bool
	term    uint64     // The library's.
	ahead   *earlyTerm // Nil unless a term has been stored ahead.
	last    vote
	pending uint64

	record    atomic.Value  // The encoding of last, for writeVote, which must not wait for mu.
	unwritten chan struct{} // Signals that record has changed. It may be nil.
	next      atomic.Uint64 // The last term that the library has begun to store.
	took      atomic.Int64  // how long the last write of a term took; see raftTimers.write
	delay     atomic.Int64  // How long a vote waits. Unlike took, it is not reset when a leader is known.
}

// voteDelay is for how many writes' time a vote waits. On a slow disk, it would otherwise delay the new
// leader's first entry, and the elections of other shards.
const voteDelay = 16

// writeVotes writes each new vote, until stop is closed. A failure costs only the copy, and the
// monitor of the disk reports it.
func (s *voteStore) writeVotes(stop <-chan struct{}) {
	for {
		select {
		case <-s.unwritten:
			retry.SleepOrStop(context.Background(), stop, time.Duration(s.delay.Load()))
			_ = s.writeVote()
		case <-stop:
			if len(s.unwritten) == 0 {
				return
			}
		}
	}
}

func (s *voteStore) writeVote() error {
	fault.Point("vote: before it is written")
	if err := s.StableStore.Set([]byte(keyVote), s.record.Load().([]byte)); err != nil {
		return err
	}
	fault.Point("vote: after it is written")
	return nil
}

// unknownCandidate is the candidate of a vote that isn't known. No node has this address.
const unknownCandidate = "?"

// loadLocked reads term and vote when the library first asks: when it starts.
func (s *voteStore) loadLocked() error {
	if s.loaded {
		return nil
	}
	term, right, err := readTerm(s.StableStore)
	if err == nil && !right {
		err = fmt.Errorf("term: %w", checksum.ErrDamaged)
	}
	if err != nil {
		return err
	}
	last, right, err := readVote(s.StableStore)
	if err != nil {
		return err
	}
	if term > 0 && (!right || last.term != term) {
		last = vote{term, []byte(unknownCandidate)}
	}
	s.term, s.last, s.loaded = term, last, true
	return nil
}

// SetUint64 implements raft.StableStore. A term never goes back: the library's
// fast path for heartbeats could try (hashicorp/raft issue 695), and a node that
// forgets a term may vote twice in it.
func (s *voteStore) SetUint64(key []byte, n uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.loadLocked(); err != nil {
		return err
	}
	switch string(key) {
	case keyVoteTerm:
		s.pending = n
		return nil
	case keyTerm:
		if n == s.term {
			return nil
		}
		if n < s.term {
			return fmt.Errorf("term would go back from %d to %d", s.term, n)
		}
		s.next.Store(n)
		if !s.ahead.covers(n) {
			if err := s.storeTerm(n); err != nil {
				return err
			}
		}
		s.term = n
		return nil
	}
	return s.StableStore.SetUint64(key, n)
}

// earlyTerm is the write of a term that the library has not asked for yet.
type earlyTerm struct {
	term uint64
	done chan struct{}
	err  error // Valid after done is closed.
}

// covers waits for the write, so that it cannot overwrite a later one, and reports whether it has stored
// at least the given term. e may be nil.
func (e *earlyTerm) covers(term uint64) bool {
	if e == nil {
		return false
	}
	<-e.done
	return e.err == nil && term <= e.term
}

// storeAhead begins to store a term in a goroutine of wg. It does so only once.
func (s *voteStore) storeAhead(term uint64, wg *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ahead != nil || term <= s.term {
		return
	}
	e := &earlyTerm{term: term, done: make(chan struct{})}
	s.ahead = e
	wg.Go(func() {
		defer close(e.done)
		e.err = s.storeTerm(term)
	})
}

func (s *voteStore) storeTerm(n uint64) error {
	fault.Point("term: before it is written")
	began := time.Now()
	if err := writeTerm(s.StableStore, n); err != nil {
		return err
	}
	took := int64(time.Since(began))
	s.took.Store(took)
	s.delay.Store(voteDelay * took)
	fault.Point("term: after it is written")
	return nil
}

// Set implements raft.StableStore.
func (s *voteStore) Set(key, value []byte) error {
	if string(key) != keyVoteCand {
		return s.StableStore.Set(key, value)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = vote{s.pending, bytes.Clone(value)}
	s.record.Store(checksum.Append(keyVote, append(binary.BigEndian.AppendUint64(nil, s.pending), value...)))
	wakeUp(s.unwritten)
	return nil
}

// GetUint64 implements raft.StableStore.
func (s *voteStore) GetUint64(key []byte) (uint64, error) {
	if string(key) != keyVoteTerm && string(key) != keyTerm {
		return s.StableStore.GetUint64(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.loadLocked(); err != nil {
		return 0, err
	}
	n := s.term
	if string(key) == keyVoteTerm {
		n = s.last.term
	}
	if n == 0 {
		return 0, errNotFound
	}
	return n, nil
}

// Get implements raft.StableStore.
func (s *voteStore) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCand {
		return s.StableStore.Get(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.loadLocked(); err != nil {
		return nil, err
	}
	if s.last.cand == nil {
		return nil, errNotFound
	}
	return s.last.cand, nil
}
