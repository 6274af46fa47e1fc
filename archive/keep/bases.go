package keep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
)

// Snapshot is a shard's snapshot on this node's disk.
type Snapshot struct {
	Index uint64 // the last entry that it covers
	Copy  func(io.Writer) error
}

// A restore loads a base and replays the entries after it. A shard with new entries gets a new base
// every baseAge, or sooner once its log files are baseFactor times as large as the base. This
// limits a restore to a few times the cost of loading the base, and keeps bases a small share of
// the uploads.
const (
	baseAge     = 24 * time.Hour
	baseFactor  = 4
	minLogBytes = 64 << 20 // fewer bytes of log files never cause an early base

	// snapshotTimeout bounds the wait for a requested snapshot, which delays the bases of other
	// shards. A later attempt picks up a snapshot that takes longer.
	snapshotTimeout = 10 * time.Minute
	// snapshotRate is the number of bytes of the last compressed base that add one second to
	// snapshotTimeout.
	snapshotRate = 2 << 20
)

var errNoSnapshot = errors.New("there is no snapshot yet to use as a base")

// bases uploads one shard's snapshots to the archive as bases, and deletes its expired files. Each
// base is read back after the upload, and deleted if that verification fails.
type bases struct {
	t    *Target
	g    Group
	self archive.File // template for the names of this leader's files
	slot chan struct{}
	log  hclog.Logger
	poll time.Duration // interval between checks whether a base is due

	header   func(name string, begun time.Time) archive.Header
	exists   func(group uint32) bool
	caughtUp atomic.Bool // all entries are uploaded, so a snapshot may compact the Raft log

	marking sync.Mutex // held while the marker file is written or deleted

	mu       sync.Mutex
	known    bool         // the leader has claimed the archive and chosen its first entry
	marked   bool         // the marker file may exist: see markName
	needed   bool         // the newest entries cannot be restored without a new base
	breaks   uint64       // counts the times that a base became needed
	from     uint64       // the entry that the needed base must cover
	last     archive.File // the newest complete base; Kind is "" if there is none
	size     int64
	made     time.Time
	logBytes int64 // size of the log files after that base
}

// markName returns the name of a shard's marker file. The marker exists while the archived entries
// lack a base, or while a base has not been read back; in that case it contains the base's name.
// Entries can thus be uploaded before their base is complete, which may take hours. A new leader
// that finds the marker deletes the unverified base and uploads another.
func markName(group uint32) string { return fmt.Sprintf("unfinished-g%d", group) }

// mark writes the marker file. base names the unverified base, if any. The caller holds marking.
func (b *bases) mark(ctx context.Context, base string) error {
	b.mu.Lock()
	b.marked = true
	b.mu.Unlock()
	_, err := put(ctx, b.t.Place, nil, markName(b.g.ID()), func(w io.Writer) error { _, err := io.WriteString(w, base+"\n"); return err })
	return err
}

// unmark deletes the marker file unless a base is still needed. A leftover marker would make the
// next leader delete a valid base.
func (b *bases) unmark(ctx context.Context) error {
	b.marking.Lock()
	defer b.marking.Unlock()
	b.mu.Lock()
	whole := b.known && !b.needed && b.marked
	b.mu.Unlock()
	if !whole {
		return nil
	}
	if err := b.t.Place.Remove(ctx, markName(b.g.ID())); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.marked = false
	return nil
}

// dropMarked deletes the base that the marker file names, which an earlier leader may not have
// verified. It returns that name, or "" if there is none.
func (b *bases) dropMarked(ctx context.Context) (name string, err error) {
	r, err := b.t.Place.Open(ctx, markName(b.g.ID()))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(r, 1<<10))
	if err = errors.Join(err, r.Close()); err != nil || len(text) == 0 {
		return "", err
	}
	name = string(text[:len(text)-1])
	if f, ok := archive.ParseName(name); !ok || f.Kind != archive.Base || f.Group != b.g.ID() {
		return "", nil
	}
	return name, errors.Join(b.t.Place.Remove(ctx, archive.LabelPrefix+name), b.t.Place.Remove(ctx, name))
}

// initFrom initializes b from the archive's inventory. next is the first entry to upload, or 0 if
// the caller is about to call markAndRequire.
func (b *bases) initFrom(h inventory, next uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last, b.size, b.made, b.logBytes = h.base, h.baseSize, h.baseMade, h.logSize
	if b.made.IsZero() {
		b.made = time.Now()
	}
	b.marked = h.mark
	b.known, b.needed, b.from = next != 0, h.mark || h.base.Kind == "", max(next, 1)-1
}

// markAndRequire writes the marker file and then calls require. The leader calls it before
// uploading entries that do not continue the archived log.
func (b *bases) markAndRequire(ctx context.Context, from uint64) error {
	b.marking.Lock()
	defer b.marking.Unlock()
	if err := b.mark(ctx, ""); err != nil {
		return err
	}
	b.require(from)
	return nil
}

// require requests a base that covers at least the entry from.
func (b *bases) require(from uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.needed {
		from = max(from, b.from)
	}
	b.known, b.needed, b.from = true, true, from
	b.breaks++
}

// settled reports whether no base is outstanding, and whether the entries that a leader has sent
// reach its newest one. It also returns how often a base became needed.
func (b *bases) settled(term, sent uint64) (breaks uint64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.breaks, b.known && !b.needed && (b.last.Term != term || b.last.Index <= sent)
}

// grew records that the shard's log files have grown by n bytes.
func (b *bases) grew(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logBytes += n
}

// due reports whether a new base is due, and returns the entry that it must cover.
func (b *bases) due(now time.Time) (from uint64, due bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.known || b.needed {
		return b.from, b.known
	}
	changed := b.g.Committed() > b.last.Index
	return b.last.Index + 1, changed && (now.Sub(b.made) >= baseAge || b.logBytes >= max(baseFactor*b.size, minLogBytes))
}

// run uploads bases when they are due and deletes expired files, until ctx ends. It calls failed
// after each attempt, with nil on success.
func (b *bases) run(ctx context.Context, failed func(error)) {
	expired := time.Time{}
	backoff := retry.Backoff{Min: b.poll, Max: maxBackoff}
	for backoff.Sleep(ctx) {
		from, due := b.due(time.Now())
		var err error
		if due {
			err = b.upload(ctx, from)
		}
		if err == nil {
			err = b.unmark(ctx)
		}
		if err == nil && b.mayExpire() && (due || time.Since(expired) > expireEvery) {
			expired = time.Now()
			err = b.expire(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		failed(err)
		if err == nil {
			backoff.Reset()
		}
	}
}

// upload stores, verifies and labels a base that covers at least the entry from.
func (b *bases) upload(ctx context.Context, from uint64) error {
	select {
	case b.slot <- struct{}{}: // A node uploads one base at a time.
		defer func() { <-b.slot }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b.mu.Lock()
	timeout := snapshotTimeout + time.Duration(b.size/snapshotRate)*time.Second
	b.mu.Unlock()
	within, cancel := context.WithTimeoutCause(ctx, timeout, errNoSnapshot)
	s, err := b.snapshot(within, from)
	cancel()
	if err != nil {
		return err
	}
	name := b.self
	name.Kind, name.Index = archive.Base, s.Index
	b.marking.Lock()
	err = b.mark(ctx, name.Name())
	b.marking.Unlock()
	if err != nil {
		return err
	}
	began, to := time.Now(), b.t.Place
	header := b.header(name.Name(), began)
	if b.t.Patient != nil {
		to = b.t.Patient
	}
	out, err := put(ctx, to, b.t.Recipients, name.Name(), func(w io.Writer) error {
		if _, err := w.Write(header.Frame()); err != nil {
			return err
		}
		return compressed(w, s.Copy)
	})
	if err != nil {
		return err
	}
	if err := readBack(ctx, to, name.Name(), out); err != nil {
		return errors.Join(err, b.t.Place.Remove(ctx, name.Name()))
	}
	if err := putLabel(ctx, to, archive.Label{Header: header, Versions: []archive.Version{{SHA256: out.sum, Last: s.Index}}}); err != nil {
		return err
	}
	b.mu.Lock()
	b.needed = b.needed && s.Index < b.from // Another gap may have opened during the upload.
	b.last, b.size, b.made, b.logBytes = name, out.size, began, 0
	b.mu.Unlock()
	b.log.Info("added a new base snapshot to the log archive", "group", b.g.ID(), "entry", s.Index, "bytes", out.size, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// snapshot waits for a snapshot that covers the entry from. If necessary it requests one, but only
// once the log upload has caught up.
func (b *bases) snapshot(ctx context.Context, from uint64) (*Snapshot, error) {
	backoff := retry.Backoff{Min: b.poll, Max: maxBackoff}
	for {
		wait := backoff.Next()
		if s, err := b.covering(from); err != nil || s != nil {
			return s, err
		}
		if b.caughtUp.Load() {
			if err := b.g.Save(); err != nil {
				b.log.Debug("no snapshot for the archive yet", "group", b.g.ID(), "reason", err)
			}
		}
		for range 10 { // Poll often, because a small snapshot finishes quickly.
			if !retry.Sleep(ctx, wait/10) {
				return nil, context.Cause(ctx)
			}
			if s, err := b.covering(from); err == nil && s != nil {
				return s, nil
			}
		}
	}
}

// covering returns the newest snapshot if it has the state after an entry, and otherwise nil. Raft's
// snapshots do not advance over entries that change nothing, such as those of elections, so an idle
// shard's snapshot stands for these entries too.
func (b *bases) covering(index uint64) (*Snapshot, error) {
	s, err := b.g.Newest()
	if err != nil || s == nil || s.Index >= index {
		return s, err
	}
	if index > b.g.Committed() {
		return nil, nil
	}
	for i := s.Index + 1; i <= index; i++ {
		if _, data, err := b.g.Entry(i); err != nil || len(data) > 0 {
			return nil, nil // a new snapshot is needed
		}
	}
	return &Snapshot{Index: index, Copy: s.Copy}, nil
}

func compressed(w io.Writer, copyTo func(io.Writer) error) error {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	if err := copyTo(z); err != nil {
		return errors.Join(err, z.Close())
	}
	return z.Close()
}
