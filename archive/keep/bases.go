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

// Snapshot is a group's newest one on this node's disk.
type Snapshot struct {
	Index uint64 // of the last entry that it has
	Copy  func(io.Writer) error
}

// A restore reads a base and the entries behind it. So there is a new base every day, and sooner when the entries are some times as large: then a
// restore takes a few times as long as to read the base, and bases are a small part of what is sent.
const (
	baseAge    = 24 * time.Hour
	baseFactor = 4
	fewEntries = 64 << 20 // bytes in the archive for which there is no new base before that

	// snapshotWithin is for how long other groups wait for a snapshot that was asked for. A larger one is there at the next attempt.
	snapshotWithin = 10 * time.Minute
	// snapshotRate is how many bytes of the last, compressed base add a second to that.
	snapshotRate = 2 << 20
)

var errNoSnapshot = errors.New("there is no snapshot yet to use as a base")

// bases brings snapshots of a group into the archive. They are read back: what doesn't come back as it was sent is deleted, and doesn't count.
type bases struct {
	t    *Target
	g    Group
	self archive.File // what the names of this leader's files have in common
	turn chan struct{}
	log  hclog.Logger
	look time.Duration // between two looks whether one is due

	header   func(name string, begun time.Time) archive.Header
	exists   func(group uint32) bool
	caughtUp atomic.Bool // the entries in the log have been sent: a snapshot has it shortened

	marking sync.Mutex // held while the mark is written or deleted

	mu       sync.Mutex
	known    bool         // what the archive has
	marked   bool         // a mark may be there: see markName
	needed   bool         // the entries in the archive can't do without the next one
	breaks   uint64       // counts the times that a base became needed
	from     uint64       // the last entry that it must have at the least
	last     archive.File // the newest that is complete; no Kind: there is none
	size     int64
	made     time.Time
	logBytes int64 // of the files of entries behind it
}

// markName returns the name of a group's mark. That is in the archive while a base is missing which the entries need, or while one wasn't read back
// yet, which the mark names then. So entries can be sent before the base in front of them is complete, which may take hours, and a leader that finds
// the mark knows what to do.
func markName(group uint32) string { return fmt.Sprintf("unfinished-g%d", group) }

// mark writes the mark. The caller holds marking.
func (b *bases) mark(ctx context.Context, base string) error {
	b.mu.Lock()
	b.marked = true
	b.mu.Unlock()
	_, err := put(ctx, b.t.Place, nil, markName(b.g.ID()), func(w io.Writer) error { _, err := io.WriteString(w, base+"\n"); return err })
	return err
}

// unmark deletes the mark when nothing is missing. A leader that found it later would delete a sound base.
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

// dropMarked deletes the base that a leader before this one hasn't read back, and returns its name.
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

// found notes what the archive has, and with which entry the log goes on; 0: need will say that.
func (b *bases) found(h holdings, next uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last, b.size, b.made, b.logBytes = h.base, h.baseSize, h.baseMade, h.logSize
	if b.made.IsZero() {
		b.made = time.Now()
	}
	b.marked = h.mark
	b.known, b.needed, b.from = next != 0, h.mark || h.base.Kind == "", max(next, 1)-1
}

// need says that entries will come which only a new base connects with the state: one that has all up to an entry.
func (b *bases) need(ctx context.Context, from uint64) error {
	b.marking.Lock()
	defer b.marking.Unlock()
	if err := b.mark(ctx, ""); err != nil {
		return err
	}
	b.require(from)
	return nil
}

// require asks for a base that has all up to an entry.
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

// grew notes that so many bytes of entries came to the archive.
func (b *bases) grew(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logBytes += n
}

// due reports whether it is time for a base, and which entry it must have at the least.
func (b *bases) due(now time.Time) (from uint64, due bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.known || b.needed {
		return b.from, b.known
	}
	changed := b.g.Committed() > b.last.Index
	return b.last.Index + 1, changed && (now.Sub(b.made) >= baseAge || b.logBytes >= max(baseFactor*b.size, fewEntries))
}

// run makes bases when they are due, until ctx ends. failed is told how each attempt has ended.
func (b *bases) run(ctx context.Context, failed func(error)) {
	expired := time.Time{}
	backoff := retry.Backoff{Min: b.look, Max: longestPause}
	for backoff.Sleep(ctx) {
		from, due := b.due(time.Now())
		var err error
		if due {
			err = b.make(ctx, from)
		}
		if err == nil {
			err = b.unmark(ctx)
		}
		if err == nil && (due || time.Since(expired) > expireEvery) {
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

// make brings a snapshot into the archive.
func (b *bases) make(ctx context.Context, from uint64) error {
	select {
	case b.turn <- struct{}{}: // one of all groups at a time
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b.mu.Lock()
	timeout := snapshotWithin + time.Duration(b.size/snapshotRate)*time.Second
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
	b.needed = b.needed && s.Index < b.from // by now there may be another gap
	b.last, b.size, b.made, b.logBytes = name, out.size, began, 0
	b.mu.Unlock()
	b.log.Info("added a new base snapshot to the log archive", "group", b.g.ID(), "entry", s.Index, "bytes", out.size, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// snapshot returns one that has an entry. If there is none it asks for one, and waits.
func (b *bases) snapshot(ctx context.Context, from uint64) (*Snapshot, error) {
	backoff := retry.Backoff{Min: b.look, Max: longestPause}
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
		for range 10 { // it may be there at once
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
