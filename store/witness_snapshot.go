package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// This file compacts the log of a witness, a voter that stores the log but, unlike a data node,
// does not apply it. Log compaction needs a snapshot, but a witness has no state from which to take
// one. When its log reaches the size at which a data node would take a snapshot, it fetches the
// newest one from a data node, stores it, and deletes the entries that it covers. As with the Raft
// library's own snapshots, this runs outside Raft's main loop, so a large file does not block that
// loop.
//
// Passing the file to the library as an InstallSnapshot request would block the main loop, and with
// it all voting, during the copy. It would also reset the log to the snapshot's index, so that
// acknowledged entries would be missing from the disk until a leader sent them again.
//
// The library is not told about the fetched snapshot. To send a snapshot, it asks the store for the
// newest one. It uses its own record of the last snapshot only for the term of the last covered
// entry, so the witness keeps that entry in the log.

// SnapshotSource is a replica on another node whose snapshots can be fetched.
type SnapshotSource interface {
	// Newest describes the newest snapshot, or returns nil if there is none.
	Newest(ctx context.Context) (*raft.SnapshotMeta, error)
	// Part returns a chunk of a snapshot, starting at offset. ErrNoSuchSnapshot is permanent, and
	// other errors may be retried.
	Part(ctx context.Context, id string, offset int64) ([]byte, error)
	// String names the node.
	String() string
}

// ErrNoSuchSnapshot is returned for a snapshot that is gone, or damaged.
var ErrNoSuchSnapshot = errors.New("there is no such snapshot")

const (
	// snapshotCheckInterval is how often the witness checks whether a snapshot is due.
	snapshotCheckInterval = time.Second
	// partTimeout limits one request. It allows for the source verifying the whole file first.
	partTimeout = 30 * time.Second
	// A failed request is retried every partRetryInterval, for up to partRetryTimeout.
	partRetryInterval = time.Second
	partRetryTimeout  = time.Minute
	// A download pauses while the lag exceeds yieldLag. After longestYield, it requests one more
	// part, so that the source keeps the file.
	yieldLag     = 200 * time.Millisecond
	longestYield = 5 * time.Second
	// fetchLogInterval is how often progress is logged.
	fetchLogInterval = 10 * time.Second
)

// snapshotLoop fetches snapshots and compacts the log until w.fetching is canceled.
func (w *Witness) snapshotLoop() {
	defer w.wg.Done()
	defer close(w.fetched)
	damaged := false
	switch err := w.readNewest(); {
	case err != nil && w.fetching.Err() == nil:
		damaged = true
		w.log.Error("cannot read this witness's snapshot: fetching another", "error", err)
	case err == nil:
		if err := w.compact(); err != nil { // A crash may have prevented the last compaction.
			w.log.Warn("deleting old log", "error", err)
		}
	}
	t := time.NewTicker(snapshotCheckInterval)
	defer t.Stop()
	reported := ""
	for {
		select {
		case <-w.fetching.Done():
			return
		case <-t.C:
		}
		files, ok := w.files.Snapshots.(*snapshotFiles)
		err := w.refresh(damaged || ok && files.newestIsDamaged())
		switch {
		case w.fetching.Err() != nil:
			return
		case err == nil:
			damaged, reported = false, ""
		case errors.Is(err, errNotDue):
		case err.Error() != reported:
			reported = err.Error()
			w.log.Warn("no newer snapshot for the witness yet, so its log grows", "log-bytes", w.logBytes.Load(), "reason", err)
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

// readNewest verifies the stored snapshot by reading it. Damage would otherwise go unnoticed until
// another replica needs the file.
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

// stoppable is a reader that fails once its context is done.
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

// errNotDue means that no snapshot should be fetched yet.
var errNotDue = errors.New("no snapshot is due")

// refresh fetches a snapshot and compacts the log, if the log is long or the stored snapshot is
// damaged.
func (w *Witness) refresh(damaged bool) error {
	have, err := w.newest()
	if err != nil {
		return err
	}
	behind := w.logBytes.Load()
	// behind is the size of the log after the stored snapshot. A new snapshot is due once that has
	// reached both the threshold and the size of the stored one.
	if !damaged && (behind < w.opt.SnapshotBytes || behind < have.Size) {
		return errNotDue
	}
	from, next := w.choose()
	if from == nil {
		if !damaged && behind < busyLogs*w.opt.SnapshotBytes {
			return errNotDue // The data nodes will soon take their first snapshot.
		}
		return errors.New("no data node has reported a snapshot")
	}
	applied := w.raft.AppliedIndex()
	switch {
	case next.Index > applied:
		return errNotDue // This replica must catch up with its leader first.
	case damaged && next.Index < have.Index:
		return fmt.Errorf("the newest snapshot of %s ends at entry %d but this node's log begins after entry %d", from, next.Index, have.Index)
	case damaged:
	case next.Index <= have.Index, next.Index-have.Index < applied-next.Index && behind < busyLogs*w.opt.SnapshotBytes:
		return errNotDue // A data node will soon take a snapshot that covers more of the log.
	}
	// The snapshot will replace a part of this node's log, so it must end with an entry of that
	// log.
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
	if err := download(w.fetching, sink, from, meta, w.log, w.yieldToEntries); err != nil {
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

// download copies a snapshot part by part, and calls yield before each. It resumes after a broken
// connection, if the source returns in time and still has the file.
func download(ctx context.Context, to io.Writer, from SnapshotSource, meta *raft.SnapshotMeta, log hclog.Logger, yield func()) error {
	last, reported := time.Now(), time.Now()
	for at := int64(0); at < meta.Size; {
		yield()
		limited, cancel := context.WithTimeout(ctx, partTimeout)
		part, err := from.Part(limited, meta.ID, at)
		cancel()
		if err == nil && (len(part) == 0 || int64(len(part)) > meta.Size-at) {
			err = fmt.Errorf("%w: it has another size", ErrNoSuchSnapshot)
		}
		if err != nil {
			if errors.Is(err, ErrNoSuchSnapshot) || time.Since(last) > partRetryTimeout {
				return err
			}
			if !retry.Sleep(ctx, partRetryInterval) {
				return err
			}
			continue
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
		at += int64(len(part))
		last = time.Now()
		if last.Sub(reported) > fetchLogInterval {
			reported = last
			log.Info("fetching a snapshot", "node", from, "percent", 100*at/meta.Size)
		}
	}
	return nil
}

// yieldToEntries pauses a download while the witness is behind, because both share its link and the
// next write may need its vote. It does not if the log has used up half of its room on the disk.
func (w *Witness) yieldToEntries() {
	// A request with entries does not tell how many more the leader has.
	if addr, id := w.leader(); id != "" && id != w.id {
		w.trans.AskStatus(id, addr, longestYield, func(st Status, _ error) { w.progress.expect(st.Applied) })
	}
	for began := time.Now(); w.Lag() > yieldLag && time.Since(began) < longestYield; {
		if d := w.opt.Replica.Disk; d != nil && d.LogRoom() < w.logBytes.Load() || !retry.Sleep(w.fetching, yieldLag/10) {
			return
		}
	}
}

// compact deletes the entries that the newest snapshot covers. It keeps the last of them, and a
// tail of the log from which a replica can catch up after a short absence.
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
	w.logBytes.Store(behind)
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

// trailingEntries limits the tail of the log that compaction keeps for lagging replicas.
const trailingEntries = 10240

// sizeOf returns the size in bytes of the entries from first to last.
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
