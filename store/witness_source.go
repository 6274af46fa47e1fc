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

// A witness is a voter without data in memory, so it cannot take the snapshot that it needs to
// compact its log, and downloads one instead. This file serves a data node's snapshots to witnesses
// (witness_snapshot.go). A file stays open between requests, so a download can finish even if a
// newer snapshot replaces the file.

// NewestSnapshot describes the replica's newest snapshot, or returns nil if there is none.
func (r *Replica) NewestSnapshot() (*raft.SnapshotMeta, error) {
	all, err := r.files.Snapshots.List()
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[0], nil
}

const (
	partBytes           = 1 << 20         // size of a part
	maxDownloads        = 8               // limit on concurrent downloads
	downloadIdleTimeout = 2 * time.Minute // an unused file is closed after this time
)

// Lent tracks the snapshot downloads that this node serves. The zero value is ready for concurrent
// use.
type Lent struct {
	mu     sync.Mutex
	by     map[string]*snapshotDownload // by downloading node
	closed bool
}

// snapshotDownload is one node's position in a snapshot file.
type snapshotDownload struct {
	turn   chan struct{} // a semaphore of capacity 1 that guards the other fields
	id     string
	size   int64
	r      io.ReadCloser // nil if no file is open
	at     int64         // read offset of r
	last   []byte        // the last part sent, kept for a retry
	unused *time.Timer
}

var errTooManyFetch = errors.New("too many nodes fetch snapshots")

// Part returns the chunk at offset of snapshot id, for the downloading node named by. A request may
// be repeated if its response was lost. If the snapshot cannot be opened or read, the error wraps
// ErrNoSuchSnapshot.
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
	f.unused.Reset(downloadIdleTimeout)
	part, err := f.part(r.files.Snapshots, id, offset)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoSuchSnapshot, errors.Join(err, f.close()))
	}
	return part, nil
}

// get returns a node's download, and creates it if necessary.
func (l *Lent) get(by string) (*snapshotDownload, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.by[by]
	switch {
	case f != nil:
		return f, nil
	case l.closed:
		return nil, ErrClosed
	case len(l.by) >= maxDownloads:
		return nil, errTooManyFetch
	case l.by == nil:
		l.by = map[string]*snapshotDownload{}
	}
	f = &snapshotDownload{turn: make(chan struct{}, 1)}
	f.unused = time.AfterFunc(downloadIdleTimeout, func() { l.end(by, f) })
	l.by[by] = f
	return f, nil
}

// end removes a download and closes its file.
func (l *Lent) end(by string, f *snapshotDownload) {
	l.mu.Lock()
	if l.by[by] == f {
		delete(l.by, by)
	}
	l.mu.Unlock()
	f.unused.Stop()
	f.turn <- struct{}{} // Wait for a read in progress.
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

func (f *snapshotDownload) close() error {
	if f.r == nil {
		return nil
	}
	r := f.r
	f.r, f.last, f.at = nil, nil, 0
	return r.Close()
}

// part reads the chunk at offset, and opens or reopens the snapshot if necessary.
func (f *snapshotDownload) part(store raft.SnapshotStore, id string, offset int64) ([]byte, error) {
	if f.r != nil && f.id == id && len(f.last) > 0 && offset == f.at-int64(len(f.last)) {
		return f.last, nil // the answer was lost
	}
	if f.r == nil || f.id != id || offset < f.at {
		if err := f.close(); err != nil {
			return nil, err
		}
		// This also rejects an id that is a path to some other file.
		if all, err := store.List(); err != nil || len(all) == 0 || all[0].ID != id {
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
	// Skip ahead if the download resumes after this process has restarted.
	if _, err := io.CopyN(io.Discard, f.r, offset-f.at); err != nil {
		return nil, err
	}
	part := make([]byte, min(knob.WitnessPart.Of64(partBytes), f.size-offset))
	if _, err := io.ReadFull(f.r, part); err != nil {
		return nil, err
	}
	f.at, f.last = offset+int64(len(part)), part
	if f.at == f.size {
		if n, err := f.r.Read(make([]byte, 1)); n != 0 || err != io.EOF { // The checksum is verified at EOF.
			return nil, fmt.Errorf("the snapshot failed the size or checksum check at its end: %w", err)
		}
	}
	return part, nil
}
