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

	"github.com/quorate/quorate/fsm"
)

// History gives the log archive (package archive/keep) read access to a running shard's log and
// newest snapshot. It delays neither log compaction nor the replacement of snapshots. It is safe
// for concurrent use.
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

// Committed returns this replica's commit index. On a leader, it covers every acknowledged entry.
func (h History) Committed() uint64 { return h.g.raft.CommitIndex() }

// HeardPrimaryWithin reports whether this replica has recently heard from another node that leads:
// within d, plus the longest regular pause between two heartbeats.
func (h History) HeardPrimaryWithin(d time.Duration) bool {
	return time.Since(h.g.raft.LastContact()) < d+h.g.beatPause()
}

// Entries returns the range of entries that are both applied and stored in the local log. If there
// are none, first is greater than last. An entry can still change until it is applied (fsm.LeaveOut).
func (h History) Entries() (first, last uint64, err error) {
	last = h.g.raft.AppliedIndex()
	if first, err = h.g.logs.FirstIndex(); err != nil {
		return 0, 0, err
	}
	stored, err := h.g.logs.LastIndex()
	if first == 0 || stored == 0 {
		return last + 1, last, err // No entry follows the snapshot.
	}
	if last = min(last, stored); h.g.lacks(last) {
		last = min(last, max(h.g.applied(), first-1))
	}
	return first, last, err
}

// ErrEntryGone is returned for an entry that was deleted from the log.
var ErrEntryGone = errors.New("the entry is no longer in the log")

// Entry returns the term and data of an entry. The data is nil unless the entry is a command, and
// must not be modified.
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
	h.g.logs.amend(&l)
	return l.Term, fsm.Effective(l.Data, l.Term), nil
}

// Save starts a snapshot. It returns ErrSaving if one is in progress.
func (h History) Save() error { return h.g.Snapshots.SaveInBackground() }

// Saved is a snapshot on the disk.
type Saved struct {
	Index, Term uint64    // of the last entry that it covers
	Size        int64     // of its content
	Made        time.Time // by this machine's clock

	id   string
	g    *Group
	open func() (*snapshotReader, error)
}

// Newest returns the newest snapshot, or nil if there is none.
func (h History) Newest() (*Saved, error) {
	files, ok := h.g.opt.Replica.Files.Snapshots.(*snapshotFiles)
	if !ok {
		return nil, errors.New("this replica's snapshots aren't in files")
	}
	meta, _, err := files.newest()
	if err != nil || meta == nil {
		return nil, err
	}
	s := &Saved{Index: meta.Index, Term: meta.Term, Size: meta.Size, id: meta.ID, g: h.g}
	var ms int64
	if _, err := fmt.Sscanf(meta.ID, "%d-%d-%d", new(uint64), new(uint64), &ms); err == nil {
		s.Made = time.UnixMilli(ms)
	}
	s.open = func() (*snapshotReader, error) { return files.content(meta) }
	return s, nil
}

var (
	// ErrReplaced is returned by Copy if a newer snapshot has replaced this one before it was
	// opened, or during the copy while disk space is low.
	ErrReplaced = errors.New("a newer snapshot has replaced this one")
	errNoLeader = errors.New("this node doesn't lead the group any more")
)

// Copy writes the snapshot in the format of fsm.Restore, pausing in favor of client requests. A
// snapshot that is replaced during the copy still occupies disk space, so Copy fails with
// ErrReplaced if the log needs that space. It also fails if this replica is no longer the primary.
func (s *Saved) Copy(w io.Writer) error {
	r, err := s.open()
	if errors.Is(err, fs.ErrNotExist) {
		return ErrReplaced
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(Pace(w, s.g), abortableSnapshotReader{r, s})
	return errors.Join(err, r.Close())
}

// abortableSnapshotReader fails under the conditions that Saved.Copy describes.
type abortableSnapshotReader struct {
	io.Reader
	s *Saved
}

// Read implements io.Reader.
func (n abortableSnapshotReader) Read(b []byte) (int, error) {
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
