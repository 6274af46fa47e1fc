package store

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/wal"
)

// Archive is what a replica of a node that isn't running has on disk. Reading it
// changes nothing there.
type Archive struct {
	First, Last uint64             // entries of the log; both 0: none
	Snapshot    *raft.SnapshotMeta // the newest; nil: none

	dir  string
	log  raft.LogStore
	bolt io.Closer // of a log in a file of its own
	crc  []byte    // of what is in the snapshot
}

// OpenArchive reads the replica in dir. Its log is shared, or in a file of its own if
// that is nil.
func OpenArchive(dir string, shared *wal.Log) (*Archive, error) {
	a := &Archive{dir: dir, log: shared}
	if shared == nil {
		path := filepath.Join(dir, "raft.db")
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("open log: %w", err)
		}
		bolt, err := newBolt(path, false, &bbolt.Options{Timeout: time.Second, ReadOnly: true})
		if err != nil {
			return nil, fmt.Errorf("open log in %s: %w", dir, err)
		}
		a.log, a.bolt = bolt, bolt
	}
	var err error
	if a.First, err = a.log.FirstIndex(); err == nil {
		a.Last, err = a.log.LastIndex()
	}
	if err == nil {
		var newest *snapshotMeta
		if newest, _, err = newestSnapshot(filepath.Join(dir, snapshotDir)); newest != nil {
			a.Snapshot, a.crc = &newest.SnapshotMeta, newest.CRC
		}
	}
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// Close closes what OpenArchive has opened.
func (a *Archive) Close() error {
	if a.bolt == nil {
		return nil
	}
	return a.bolt.Close()
}

// Entry returns an entry of the log.
func (a *Archive) Entry(index uint64) (l raft.Log, err error) {
	if err = a.log.GetLog(index, &l); err != nil {
		return l, fmt.Errorf("log entry %d: %w", index, err)
	}
	if l.Type == raft.LogCommand {
		l.Data = fsm.Effective(l.Data, l.Term)
	}
	return l, nil
}

// GapError means that entries are missing between the newest snapshot and the log.
type GapError struct {
	First    uint64 // The first entry of the log.
	Snapshot uint64 // The last entry of the snapshot, or 0 if there is none.
}

// Error implements error.
func (e *GapError) Error() string {
	if e.Snapshot == 0 {
		return fmt.Sprintf("the log begins at entry %d and there is no snapshot of the earlier entries", e.First)
	}
	return fmt.Sprintf("the log begins at entry %d but the newest snapshot ends at %d", e.First, e.Snapshot)
}

// Behind returns the first and the last entry behind the snapshot; none: the first is
// above the last. An error says that some between are missing. A log that
// disagrees with the snapshot doesn't count, as at a start: see Files.check.
func (a *Archive) Behind() (first, last uint64, err error) {
	if a.Snapshot == nil {
		if a.First > 1 {
			return 0, 0, &GapError{First: a.First}
		}
		return max(a.First, 1), a.Last, nil
	}
	at := a.Snapshot.Index
	switch {
	case a.First > at+1:
		return 0, 0, &GapError{First: a.First, Snapshot: at}
	case a.Last <= at:
		return at + 1, at, nil
	case at >= a.First:
		l, err := a.Entry(at)
		if err != nil {
			return 0, 0, err
		}
		if l.Term != a.Snapshot.Term {
			return at + 1, at, nil
		}
	}
	return at + 1, a.Last, nil
}

// Committed returns the last entry that is known to be committed: Raft doesn't write
// that down. What a snapshot holds is. So is all that the proposer of an entry
// had applied before, as the entry says, and as logs that agree on an entry
// agree on what is in front of it. And where this node is the only voter, all
// that it has.
func (a *Archive) Committed(node string) (uint64, error) {
	first, last, err := a.Behind()
	if err != nil {
		return 0, err
	}
	var known uint64
	var members raft.Configuration
	if a.Snapshot != nil {
		known, members = a.Snapshot.Index, a.Snapshot.Configuration
	}
	for i := first; i <= last; i++ {
		l, err := a.Entry(i)
		if err != nil {
			return 0, err
		}
		switch l.Type {
		case raft.LogConfiguration:
			members = raft.DecodeConfiguration(l.Data)
		case raft.LogCommand:
			h, _, err := fsm.ParseHeader(l.Data)
			if err != nil {
				return 0, fmt.Errorf("entry %d: %w", i, err)
			}
			known = max(known, min(h.Applied, i-1))
		}
	}
	var voters []raft.ServerID
	for _, s := range members.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		}
	}
	if len(voters) == 1 && slots.NodeOf(string(voters[0])) == node {
		known = max(known, last)
	}
	return known, nil
}

// Content opens what is in the newest snapshot, which must be there. Its checksum is compared at its end.
func (a *Archive) Content() (io.ReadCloser, error) {
	f, err := os.Open(filepath.Join(a.dir, snapshotDir, a.Snapshot.ID, snapshotContent))
	if err != nil {
		return nil, err
	}
	return readSnapshot(f, a.crc), nil
}

// State returns the machine of the newest snapshot, or an empty one.
func (a *Archive) State(o fsm.Options) (*fsm.Machine, error) {
	if a.Snapshot == nil {
		return fsm.New(o), nil
	}
	f, err := a.Content()
	if err != nil {
		return nil, err
	}
	m, err := fsm.Restore(bufio.NewReaderSize(f, 1<<20), o)
	return m, errors.Join(err, f.Close())
}
