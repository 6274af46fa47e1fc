package restores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// An atomic restore stages a backup before it replaces the data: each shard receives a stream of
// keys through its Raft log, and every replica appends it to a temporary file, the spool. This file
// checks that the replicas have the disk space for that.
//
// A majority is enough to stage data, but a restore must not fill the disk of any other replica either.
// Nodes report full disks too late for that, so each replica is asked before the stream grows.

const (
	checkDisksEvery = 4 * staging.MaxWrite // Bytes of a shard's stream.
	diskTimeout     = time.Second
)

// checkDisks returns an error if a replica lacks the space for a write, and for those that may
// follow before the next check. at is the write's offset in the stream. About one write in every
// checkDisksEvery bytes is checked. A replica that does not answer is ignored.
func (r *Restores) checkDisks(ctx context.Context, shard uint32, at, size uint64) error {
	if at%checkDisksEvery >= size {
		return nil
	}
	m, members := r.n.Map(), []string{r.n.ID()} // A single node has no slot map.
	if g := m.Groups[shard]; g != nil {
		members = g.Members
	}
	// A write of the maximum size suggests that more follow. The streams of all shards grow
	// together, and may share a disk.
	if size == staging.MaxWrite {
		size = checkDisksEvery * uint64(max(len(m.Groups), 1))
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	req, errs := wire.AppendNumbers([]byte{diskStep}, uint64(shard), at+size), make([]error, len(members))
	shardrpc.Each(len(members), func(i int) {
		var short []byte
		id, n := members[i], m.Nodes[members[i]]
		if id == r.n.ID() {
			short = r.serveDisk(shard, at+size)
		} else if n != nil && r.n.Mux.Up(id) {
			short, _ = r.n.Mux.Call(ctx, id, n.PeerAddr(), core.SvcRestore, req)
		}
		if len(short) > 0 && n != nil {
			errs[i] = fmt.Errorf("ERR node %s has %s", n.Addr(), noSpace)
		} else if len(short) > 0 {
			errs[i] = errors.New("ERR " + noSpace)
		}
	})
	return cmp.Or(errs...)
}

// serveDisk returns one byte if this node lacks the space for a shard's stream to reach a size. Only the
// next snapshot frees the log, so everything that is written until then must fit.
func (r *Restores) serveDisk(shard uint32, size uint64) []byte {
	// A witness stores only the log and snapshots. It needs the full size for its next snapshot,
	// whereas on other nodes, that snapshot takes the space of the spool.
	need := int64(size)
	if g := r.n.Groups()[shard]; g != nil {
		growth := max(int64(size)-g.Staged(), 0)
		all := growth
		for _, g := range r.n.Groups() {
			all += g.Staged()
		}
		// New data is stored in both the log and the spool. Each RDB or append-only file that the
		// node keeps will hold the data of all its shards once more.
		if need = 2 * growth; r.n.Options.FileCopies != nil {
			need += int64(r.n.Options.FileCopies()) * all
		}
	}
	if r.n.Disk != nil && r.n.Disk.StagingRoom(int64(size)) < need {
		return []byte{1}
	}
	return nil
}
