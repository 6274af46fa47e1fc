package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// Only a snapshot makes a log shorter, and a witness has no state to make one of. When its log has grown as long as makes
// a data node take a snapshot, it fetches the newest that one of them has, and does with it what the library does with one of
// its own: puts it in place, and then deletes the log from before it. Like there this happens beside Raft's main loop, which
// isn't held up however large the file is.
//
// The other way, to hand the file to the library as if a leader had sent it (InstallSnapshot), was turned down. The main loop
// would copy and read it, nobody would get a vote meanwhile, and the log would go back to the snapshot's index: entries that
// this replica has acknowledged would be gone from its disk until a leader sends them again.
//
// The library doesn't learn that there is a newer snapshot. It asks the store for the newest when it sends one, and needs its
// own note of the last one only for the term of the entry at its end. So that entry stays in the log.

// SnapshotSource is a replica on another node whose snapshots can be fetched.
type SnapshotSource interface {
	// Newest describes the newest snapshot; nil: there is none.
	Newest(ctx context.Context) (*raft.SnapshotMeta, error)
	// Part returns some of what a snapshot has from an offset on. After ErrNoSuchSnapshot it can't be fetched any more, after other
	// errors it may be.
	Part(ctx context.Context, id string, offset int64) ([]byte, error)
	// String names the node.
	String() string
}

// ErrNoSuchSnapshot is returned for a snapshot that is gone, or damaged.
var ErrNoSuchSnapshot = errors.New("there is no such snapshot")

const (
	// lookForSnapshots is the pause between two looks whether a snapshot is due.
	lookForSnapshots = time.Second
	// partTime is how long the next part may take: a file is read once as a whole before it is sent.
	partTime = 30 * time.Second
	// partPause is the pause before a part is asked for again, and partPatience how long that goes on.
	partPause    = time.Second
	partPatience = time.Minute
	// reportFetch is how often the log says how far it is.
	reportFetch = 10 * time.Second
)

// snapshotLoop keeps the log short.
func (w *Witness) snapshotLoop() {
	defer w.wg.Done()
	defer close(w.fetched)
	damaged := false
	switch err := w.readNewest(); {
	case err != nil && w.fetching.Err() == nil:
		damaged = true
		w.log.Error("cannot read this witness's snapshot: fetching another", "error", err)
	case err == nil:
		if err := w.compact(); err != nil { // a crash may have come before
			w.log.Warn("deleting old log", "error", err)
		}
	}
	t := time.NewTicker(lookForSnapshots)
	defer t.Stop()
	reported := ""
	for {
		select {
		case <-w.fetching.Done():
			return
		case <-t.C:
		}
		err := w.refresh(damaged)
		switch {
		case w.fetching.Err() != nil:
			return
		case err == nil:
			damaged, reported = false, ""
		case errors.Is(err, errNotDue):
		case err.Error() != reported:
			reported = err.Error()
			w.log.Warn("no newer snapshot for the witness yet, so its log grows", "log-bytes", w.behind.Load(), "reason", err)
		}
	}
}

// newest describes the snapshot that the witness has, with zero fields if there is none.
func (w *Witness) newest() (raft.SnapshotMeta, error) {
	all, err := w.files.Snapshots.List()
	if err != nil || len(all) == 0 {
		return raft.SnapshotMeta{}, err
	}
	return *all[0], nil
}

// readNewest reads the snapshot that the witness has, which it otherwise would only when somebody needs it.
func (w *Witness) readNewest() error {
	have, err := w.newest()
	if err != nil || have.ID == "" {
		return err
	}
	_, r, err := w.files.Snapshots.Open(have.ID)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, stoppable{r, w.fetching})
	return errors.Join(err, r.Close())
}

// stoppable is a reader that ends with a context.
type stoppable struct {
	io.Reader
	ctx context.Context
}

// Read implements io.Reader.
func (s stoppable) Read(b []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	return s.Reader.Read(b)
}

// errNotDue says that the log is short enough.
var errNotDue = errors.New("no snapshot is due")

// refresh fetches a newer snapshot if the log is long, or in any case if the one here is damaged, and deletes the log from before it.
func (w *Witness) refresh(damaged bool) error {
	have, err := w.newest()
	if err != nil {
		return err
	}
	behind := w.behind.Load()
	if !damaged && (behind < w.opt.SnapshotBytes || behind < have.Size) {
		return errNotDue
	}
	from, next := w.choose()
	if from == nil {
		if !damaged && behind < busyLogs*w.opt.SnapshotBytes {
			return errNotDue // the data nodes are about to take their first
		}
		return errors.New("no data node has reported a snapshot")
	}
	applied := w.raft.AppliedIndex()
	switch {
	case next.Index > applied:
		return errNotDue // this replica is behind, and its leader is about to change that
	case damaged && next.Index < have.Index:
		return fmt.Errorf("the newest snapshot of %s ends at entry %d but this node's log begins after entry %d", from, next.Index, have.Index)
	case damaged:
	case next.Index <= have.Index, next.Index-have.Index < applied-next.Index && behind < busyLogs*w.opt.SnapshotBytes:
		return errNotDue // a data node is about to take one that is worth more
	}
	if next.Index != have.Index || next.Term != have.Term {
		var at raft.Log
		if err := w.logs.GetLog(next.Index, &at); err != nil {
			return fmt.Errorf("entry %d, at which the snapshot of %s ends: %w", next.Index, from, err)
		}
		if at.Term != next.Term {
			return fmt.Errorf("the snapshot of %s ends with entry %d of term %d, which is of term %d here", from, next.Index, next.Term, at.Term)
		}
	}
	if d := w.opt.Replica.Disk; d != nil {
		if d.look(); d.Free() < next.Size+lastRoom {
			return fmt.Errorf("a snapshot of %d bytes doesn't fit on the disk", next.Size)
		}
	}
	if err := w.fetch(from, next); err != nil {
		return fmt.Errorf("fetch a snapshot from %s: %w", from, err)
	}
	if err := w.compact(); err != nil {
		return fmt.Errorf("delete old log: %w", err)
	}
	return nil
}

// choose asks the data nodes for their newest snapshots and returns the newest of all.
func (w *Witness) choose() (from SnapshotSource, newest *raft.SnapshotMeta) {
	for _, s := range w.opt.Sources() {
		ctx, cancel := context.WithTimeout(w.fetching, 2*w.Replica.opt.Timeout)
		meta, err := s.Newest(ctx)
		cancel()
		if err != nil {
			w.log.Debug("cannot get the list of snapshots from a data node", "node", s, "error", err)
			continue
		}
		if meta != nil && (newest == nil || meta.Index > newest.Index) {
			from, newest = s, meta
		}
	}
	return from, newest
}

// fetch copies a snapshot into the store of this replica.
func (w *Witness) fetch(from SnapshotSource, meta *raft.SnapshotMeta) error {
	sink, err := w.files.Snapshots.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	w.log.Info("fetching a snapshot", "node", from, "index", meta.Index, "bytes", meta.Size)
	began := time.Now()
	if err := w.copy(sink, from, meta); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	// A leader may have sent a newer one meanwhile.
	if have, err := w.newest(); err != nil || have.Index > meta.Index {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	w.log.Info("fetched a snapshot", "index", meta.Index, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// copy writes what a snapshot has, one part after the other. A connection that breaks doesn't matter as long as the other node comes
// back with the file.
func (w *Witness) copy(to io.Writer, from SnapshotSource, meta *raft.SnapshotMeta) error {
	last, reported := time.Now(), time.Now()
	for at := int64(0); at < meta.Size; {
		ctx, cancel := context.WithTimeout(w.fetching, partTime)
		part, err := from.Part(ctx, meta.ID, at)
		cancel()
		if err == nil && (len(part) == 0 || int64(len(part)) > meta.Size-at) {
			err = fmt.Errorf("%w: it has another size", ErrNoSuchSnapshot)
		}
		if err != nil {
			if errors.Is(err, ErrNoSuchSnapshot) || time.Since(last) > partPatience {
				return err
			}
			if !retry.Sleep(w.fetching, partPause) {
				return err
			}
			continue
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
		at += int64(len(part))
		last = time.Now()
		if last.Sub(reported) > reportFetch {
			reported = last
			w.log.Info("fetching a snapshot", "node", from, "percent", 100*at/meta.Size)
		}
	}
	return nil
}

// compact deletes the log from before the newest snapshot, but for its end, from which a replica catches up that was
// away for a moment, and the entry at which the snapshot ends.
func (w *Witness) compact() error {
	have, err := w.newest()
	if err != nil || have.Index == 0 {
		return err
	}
	first, err := w.logs.FirstIndex()
	if err != nil {
		return err
	}
	last := w.raft.LastIndex()
	if first == 0 || last < have.Index || first > have.Index {
		return nil
	}
	behind, err := w.sizeOf(have.Index+1, last)
	if err != nil {
		return err
	}
	w.behind.Store(behind)
	to, kept := have.Index-1, behind
	for ; to >= first && kept < trailingBytes && last-to < trailingEntries; to-- {
		size, err := w.sizeOf(to, to)
		if err != nil {
			return err
		}
		kept += size
	}
	if to < first {
		return nil
	}
	w.log.Info("deleting old log", "from", first, "to", to)
	return w.logs.DeleteRange(first, to)
}

// trailingEntries is how many entries stay behind a snapshot at the most.
const trailingEntries = 10240

// sizeOf returns how large a part of the log is.
func (w *Witness) sizeOf(first, last uint64) (sum int64, err error) {
	if log, ok := w.files.Log.(sizedLog); ok {
		return log.Bytes(first, last), nil
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := w.logs.GetLog(i, &l); err != nil {
			return 0, err
		}
		sum += entrySize(&l)
	}
	return sum, nil
}
