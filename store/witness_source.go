package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
)

// What a data node does for witnesses that fetch its snapshots. A file stays open from one part to the next, so that it can be
// fetched to its end although a newer snapshot has taken its place.

// NewestSnapshot describes the newest snapshot of the replica; nil: there is none.
func (r *Replica) NewestSnapshot() (*raft.SnapshotMeta, error) {
	all, err := r.files.Snapshots.List()
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[0], nil
}

const (
	partBytes  = 1 << 20         // size of a part
	maxLent    = 8               // files that are being fetched
	lentUnused = 2 * time.Minute // after which a file is closed that nobody has asked for
)

// Lent are snapshots that other nodes are fetching. The zero value has none. Safe for concurrent use.
type Lent struct {
	mu     sync.Mutex
	by     map[string]*lent // by who fetches it
	closed bool
}

// lent is a snapshot that a node is fetching.
type lent struct {
	turn   chan struct{} // of one: who has put something in may use the rest
	id     string
	size   int64
	r      io.ReadCloser // nil: not open
	at     int64         // how far it was read
	last   []byte        // the part before that
	unused *time.Timer
}

var errTooManyFetch = errors.New("too many nodes fetch snapshots")

// Part returns the part of a replica's snapshot from an offset on, for a node that fetches it. A part whose answer was lost
// can be asked for again. After an error that isn't of ctx the snapshot can't be fetched: ErrNoSuchSnapshot.
func (l *Lent) Part(ctx context.Context, r *Replica, by, id string, offset int64) ([]byte, error) {
	f, err := l.get(by)
	if err != nil {
		return nil, err
	}
	select {
	case f.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-f.turn }()
	f.unused.Reset(lentUnused)
	part, err := f.part(r.files.Snapshots, id, offset)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoSuchSnapshot, errors.Join(err, f.close()))
	}
	return part, nil
}

// get returns what a node fetches.
func (l *Lent) get(by string) (*lent, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.by[by]
	switch {
	case f != nil:
		return f, nil
	case l.closed:
		return nil, ErrClosed
	case len(l.by) >= maxLent:
		return nil, errTooManyFetch
	case l.by == nil:
		l.by = map[string]*lent{}
	}
	f = &lent{turn: make(chan struct{}, 1)}
	f.unused = time.AfterFunc(lentUnused, func() { l.end(by, f) })
	l.by[by] = f
	return f, nil
}

// end closes what a node fetches.
func (l *Lent) end(by string, f *lent) {
	l.mu.Lock()
	if l.by[by] == f {
		delete(l.by, by)
	}
	l.mu.Unlock()
	f.unused.Stop()
	f.turn <- struct{}{} // whoever is reading ends first
	defer func() { <-f.turn }()
	_ = f.close() // it was only read
}

// Close closes all files. Parts that are asked for later are refused.
func (l *Lent) Close() {
	l.mu.Lock()
	l.closed = true
	all := l.by
	l.by = nil
	l.mu.Unlock()
	for by, f := range all {
		l.end(by, f)
	}
}

func (f *lent) close() error {
	if f.r == nil {
		return nil
	}
	r := f.r
	f.r, f.last, f.at = nil, nil, 0
	return r.Close()
}

// part reads on to the part from an offset on.
func (f *lent) part(store raft.SnapshotStore, id string, offset int64) ([]byte, error) {
	if f.r != nil && f.id == id && len(f.last) > 0 && offset == f.at-int64(len(f.last)) {
		return f.last, nil // the answer was lost
	}
	if f.r == nil || f.id != id || offset < f.at {
		if err := f.close(); err != nil {
			return nil, err
		}
		if all, err := store.List(); err != nil || len(all) == 0 || all[0].ID != id { // also a path
			return nil, errors.Join(err, errors.New("the requested snapshot is not the newest"))
		}
		meta, r, err := store.Open(id)
		if err != nil {
			return nil, err
		}
		f.id, f.size, f.r = id, meta.Size, r
	}
	if offset < 0 || offset >= f.size {
		return nil, fmt.Errorf("the snapshot has %d bytes, so offset %d is out of range", f.size, offset)
	}
	if _, err := io.CopyN(io.Discard, f.r, offset-f.at); err != nil { // this process has been started since the last part
		return nil, err
	}
	part := make([]byte, min(knob.WitnessPart.Of64(partBytes), f.size-offset))
	if _, err := io.ReadFull(f.r, part); err != nil {
		return nil, err
	}
	f.at, f.last = offset+int64(len(part)), part
	if f.at == f.size {
		if n, err := f.r.Read(make([]byte, 1)); n != 0 || err != io.EOF { // where its checksum is compared
			return nil, fmt.Errorf("the snapshot failed the size or checksum check at its end: %w", err)
		}
	}
	return part, nil
}
