package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/descriptors"
)

// History is a group's log and newest snapshot for who copies them elsewhere while the group works (package archive/keep). It only looks: the log
// is shortened, and snapshots are replaced, as if nobody did. Safe for concurrent use.
type History struct{ g *Group }

// HistoryOf returns the history of a group.
func HistoryOf(g *Group) History { return History{g} }

// ID returns the number of the group.
func (h History) ID() uint32 { return h.g.ID() }

// Serving returns the term in which this replica leads the group and serves, or 0.
func (h History) Serving() uint64 { return h.g.Serving() }

// Served returns the last term in which this replica has served since it started, or 0.
func (h History) Served() uint64 { return h.g.served.Load() }

// Term returns the newest term that this replica knows.
func (h History) Term() uint64 { return h.g.raft.CurrentTerm() }

// Committed returns the last entry that this replica knows to be committed. At a leader it is never before one that was acknowledged.
func (h History) Committed() uint64 { return h.g.raft.CommitIndex() }

// HeardPrimaryWithin reports whether this replica has recently heard from another node that leads.
func (h History) HeardPrimaryWithin(d time.Duration) bool {
	return time.Since(h.g.raft.LastContact()) < d+h.g.beatPause()
}

// Entries returns the first entry that is in the log, and the last one there that is committed and written. The first is above the last if there
// are none.
func (h History) Entries() (first, last uint64, err error) {
	last = h.g.raft.AppliedIndex()
	if first, err = h.g.logs.FirstIndex(); err != nil {
		return 0, 0, err
	}
	stored, err := h.g.logs.LastIndex()
	if first == 0 || stored == 0 {
		return last + 1, last, err // nothing is behind the snapshot
	}
	return first, min(last, stored), err
}

// ErrEntryGone is returned for an entry that was deleted from the log.
var ErrEntryGone = errors.New("the entry is no longer in the log")

// Entry returns the term of an entry, and what it has: nothing if it is none that changes the state. The data must not be changed.
func (h History) Entry(index uint64) (term uint64, data []byte, err error) {
	var l raft.Log
	if err := h.g.logs.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) {
		return 0, nil, ErrEntryGone
	} else if err != nil {
		return 0, nil, fmt.Errorf("log entry %d: %w", index, err)
	}
	if l.Type != raft.LogCommand {
		return l.Term, nil, nil
	}
	return l.Term, l.Data, nil
}

// Save has a snapshot taken. It returns ErrSaving if one is under way.
func (h History) Save() error { return h.g.Snapshots.SaveInBackground() }

// Saved is a snapshot on the disk.
type Saved struct {
	Index, Term uint64    // of the last entry that it has
	Size        int64     // of its content
	Made        time.Time // by this machine's clock

	id   string
	g    *Group
	open func() (io.ReadCloser, error)
}

// Newest returns the newest snapshot, or nil if there is none.
func (h History) Newest() (*Saved, error) {
	files, ok := h.g.opt.Replica.Files.Snapshots.(*snapshotFiles)
	if !ok {
		return nil, errors.New("this replica's snapshots aren't in files")
	}
	meta, _, err := newestSnapshot(files.dir)
	if err != nil || meta == nil {
		return nil, err
	}
	s := &Saved{Index: meta.Index, Term: meta.Term, Size: meta.Size, id: meta.ID, g: h.g}
	var ms int64
	if _, err := fmt.Sscanf(meta.ID, "%d-%d-%d", new(uint64), new(uint64), &ms); err == nil {
		s.Made = time.UnixMilli(ms)
	}
	s.open = func() (io.ReadCloser, error) {
		f, err := descriptors.Open(filepath.Join(files.dir, meta.ID, snapshotContent))
		if err != nil {
			return nil, err
		}
		return readSnapshot(f, meta.CRC), nil
	}
	return s, nil
}

var (
	// ErrReplaced is returned by Copy if a newer snapshot has taken this one's place before it could be opened, or needs its room.
	ErrReplaced = errors.New("a newer snapshot has replaced this one")
	errNoLeader = errors.New("this node doesn't lead the group any more")
)

// Copy writes what Restore of package fsm reads. It leaves the processor to those who use the group. A snapshot that is replaced meanwhile keeps its
// room on the disk until the end: if others need that, this ends with ErrReplaced.
func (s *Saved) Copy(w io.Writer) error {
	r, err := s.open()
	if errors.Is(err, fs.ErrNotExist) {
		return ErrReplaced
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(Pace(w, s.g), needed{r, s})
	return errors.Join(err, r.Close())
}

// needed reads a snapshot until others need its room.
type needed struct {
	io.Reader
	s *Saved
}

// Read implements io.Reader.
func (n needed) Read(b []byte) (int, error) {
	g := n.s.g
	if g.Serving() == 0 {
		return 0, errNoLeader
	}
	if d := g.opt.Replica.Disk; d != nil && d.LogRoom() < 0 {
		dir := g.opt.Replica.Files.Snapshots.(*snapshotFiles).dir
		if _, err := os.Stat(filepath.Join(dir, n.s.id)); errors.Is(err, fs.ErrNotExist) {
			return 0, ErrReplaced
		}
	}
	return n.Reader.Read(b)
}
