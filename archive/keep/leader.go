package keep

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
)

// This file is the upload loop of the log archive. A point-in-time restore loads a base (a snapshot
// of the shard) and replays the archived entries up to a restore point, or moment: a record of the
// commit index at a given time. Client writes never wait for the loop, so Raft may compact entries
// before they are uploaded. The archive then has a gap, and continues from a new base.

const (
	maxBackoff    = time.Minute     // between retries while the backup location fails
	flushTimeout  = 3 * time.Second // for the last uploads of a leader that stops
	throttleBytes = 1 << 20         // after this many bytes, fill sleeps as long as it worked
)

// A leader copies one shard's committed entries and restore points to the archive, during one term
// in which this node is the primary. Only the goroutine in run uses next and file. The fields from
// bases on are shared with other goroutines.
type leader struct {
	o       *Options
	t       *Target
	g       Group
	term    uint64
	moments *moments
	origin  time.Time     // archiver.began, to which moment.at is relative
	uploads chan struct{} // semaphore for the node's concurrent uploads
	log     hclog.Logger
	tuning  tuning
	header  func(name string, begun time.Time) archive.Header

	next     uint64 // the next entry to write; 0 until begin has succeeded
	file     *logFile
	previous progress // of an earlier leader with the same term and location: see progressTable
	bases    bases
	state    state

	resend  atomic.Bool // a check has found the newest log file missing or damaged
	checker checker
	verdict atomic.Pointer[verdict]
	// sinceConverted is verdict.since on the shared clock. archiver.mu guards it.
	sinceConverted struct {
		at time.Duration
		ms int64
	}
}

// position is the newest restore point of a shard that is in the archive.
type position struct {
	log   archive.File
	index uint64        // 0: there is none yet
	until time.Duration // the last time at which no later entry was committed
}

// progress records how much a leader has uploaded.
type progress struct {
	log  archive.File // the newest uploaded log file
	next uint64       // the first entry after that file
}

// state is a leader's progress as checks, checkpoints and metrics see it. Times are relative to
// leader.origin. It is safe for concurrent use.
type state struct {
	mu           sync.Mutex
	began        time.Duration // when the leader started
	buffered     uint64        // index of the newest restore point in the in-memory file
	archived     uint64        // index of the newest uploaded restore point, or 0
	pendingSince time.Duration // time of the first buffered restore point above archived, or 0
	at           progress

	// These are the last times at which buffered and archived were the commit index.
	bufferedUntil, archivedUntil time.Duration
}

// run uploads new entries periodically until ctx ends. If stop closes, it flushes and returns. It
// calls failed after each attempt, with nil on success.
func (l *leader) run(ctx context.Context, stop <-chan struct{}, failed func(error)) {
	failures := 0
	for {
		more, err := l.step(ctx)
		if ctx.Err() != nil {
			return
		}
		failed(err)
		l.bases.caughtUp.Store(err == nil && !more)
		wait := l.tuning.send
		switch {
		case err != nil:
			wait = min(l.tuning.send<<min(failures, 10), maxBackoff)
			failures++
		case more:
			wait, failures = 0, 0
		default:
			failures = 0
		}
		select {
		case <-ctx.Done():
			return
		case <-stop:
			l.flush(ctx)
			return
		case <-time.After(wait):
		}
	}
}

// flush sends all that is committed. A leader that steps down does so too, because its successor
// may be stopping as well.
func (l *leader) flush(ctx context.Context) {
	committed := l.g.Committed()
	l.moments.note(moment{time.Since(l.origin), committed}, true)
	for {
		_, err := l.step(ctx)
		if err == nil && l.state.position().index >= committed {
			if l.g.Serving() == l.term { // The last poll may have stalled and skipped this.
				l.state.observe(moment{time.Since(l.origin), l.g.Committed()})
			}
			return
		}
		if err != nil || !retry.Sleep(ctx, l.tuning.poll/10) {
			l.log.Info("the last entries of a shard were not archived: its next primary sends them", "shard", l.g.ID(), "reason", cmp.Or(err, ctx.Err()))
			return
		}
	}
}

// step uploads new entries and restore points. If the next entry has been compacted, it restarts
// from a snapshot. more reports that the caller should call it again without a pause.
func (l *leader) step(ctx context.Context) (more bool, err error) {
	if l.next == 0 {
		if err := l.begin(ctx); err != nil {
			return false, err
		}
	}
	first, last, err := l.g.Entries()
	if err != nil {
		return false, err
	}
	gone := l.next < first
	if l.resend.Swap(false) && l.file != nil {
		l.file.dirty = true
	}
	if l.file != nil && l.file.full() && !l.file.dirty && l.next <= last {
		// Start a new file only when there is an entry for it. The next leader needs one to compare
		// the file with its own log.
		l.file = nil
	}
	if err = l.writeMoments(l.next - 1); err == nil && !gone {
		more, err = l.fill(ctx, last)
	}
	if err != nil {
		return false, err
	}
	if err := l.send(ctx); err != nil || !gone {
		return more, err
	}
	from := l.next
	if err := l.startFromSnapshot(ctx); err != nil {
		return false, err
	}
	if from+1 == first {
		l.log.Info("a shard's data was replaced, for example by loading a "+
			"file: the log archive continues from a new base", "group", l.g.ID(), "entry", from)
	} else {
		l.log.Warn("entries were deleted from the Raft log before they were archived: the log archive has a gap and continues from a new base",
			"group", l.g.ID(), "from", from, "to", first-1)
	}
	return true, nil
}

// fill appends the entries up to last and their restore points to the current file. It stops early
// and returns true if the file is full or an entry has just been compacted; the next step handles
// both.
func (l *leader) fill(ctx context.Context, last uint64) (more bool, err error) {
	read, began := 0, time.Now()
	for ; l.next <= last; l.next++ {
		if l.file != nil && l.file.full() {
			return true, nil
		}
		term, data, err := l.g.Entry(l.next)
		if err != nil {
			if first, _, bad := l.g.Entries(); bad == nil && l.next < first {
				return true, nil
			}
			return false, err
		}
		if err := l.write(archive.Record{Index: l.next, Term: term, Data: data}); err != nil {
			return false, err
		}
		if err := l.writeMoments(l.next); err != nil {
			return false, err
		}
		if read += len(data); read >= throttleBytes {
			if !retry.Sleep(ctx, time.Since(began)) {
				return false, ctx.Err()
			}
			read, began = 0, time.Now()
		}
	}
	return false, nil
}

func (l *leader) write(r archive.Record) (err error) {
	if l.file == nil {
		name := l.bases.self
		name.Kind, name.Index = archive.Log, l.next
		if l.file, err = newLogFile(name); err != nil {
			return err
		}
	}
	return l.file.write(r)
}

// writeMoments appends the queued restore points up to index to the current file.
func (l *leader) writeMoments(index uint64) error {
	if !l.moments.has(index) {
		return nil
	}
	if _, known := l.o.At(l.origin); !known {
		return nil // They stay queued until the shared clock is known.
	}
	for _, m := range l.moments.take(index) {
		l.state.noteBuffered(m)
		at, _ := l.o.At(l.origin.Add(m.at))
		if err := l.write(archive.Record{At: at, Index: m.index}); err != nil {
			return err
		}
	}
	return nil
}

// send uploads the current file if it is dirty.
func (l *leader) send(ctx context.Context) error {
	if l.file == nil || !l.file.dirty {
		return nil
	}
	select {
	case l.uploads <- struct{}{}:
		defer func() { <-l.uploads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	before := l.file.size
	if err := l.file.send(ctx, l.t, l.tuning, l.header(l.file.name.Name(), l.file.begun), l.next-1); err != nil {
		return err
	}
	l.bases.grew(l.file.size - before)
	l.state.noteUploaded(progress{l.file.name, l.next})
	return nil
}

// noteBuffered records that a restore point is being added to the current file.
func (s *state) noteBuffered(m moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingSince == 0 && m.index > s.archived {
		s.pendingSince = m.at
	}
	if m.index >= s.buffered {
		s.buffered, s.bufferedUntil = m.index, max(s.bufferedUntil, m.at)
	}
}

// observe extends the newest restore point while nothing is committed.
func (s *state) observe(m moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.index == s.buffered {
		s.bufferedUntil = m.at
	}
	if m.index == s.archived {
		s.archivedUntil = m.at
	}
}

// position returns how far the archive reaches.
func (s *state) position() position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return position{s.at.log, s.archived, s.archivedUntil}
}

// noteUploaded records a successful upload, which includes all buffered restore points.
func (s *state) noteUploaded(p progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at, s.archived, s.archivedUntil, s.pendingSince = p, s.buffered, s.bufferedUntil, 0
}

// progress returns the zero value until the first upload.
func (s *state) progress() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at
}

// lag returns the age of the oldest committed entry that no uploaded restore point covers. Until
// one is uploaded, it returns the time since the leader started.
func (s *state) lag(now time.Duration, m *moments) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.pendingSince
	if s.archived == 0 {
		from = s.began
	} else if from == 0 {
		var waits bool
		if from, waits = m.after(s.archived); !waits {
			return 0
		}
	}
	return max(now-from, 0)
}
