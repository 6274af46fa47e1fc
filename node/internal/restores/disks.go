package restores

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
)

// A majority is enough to stage data, but a restore must not fill the disk of any other replica either.
// Nodes report full disks too late for that, so each replica is asked before the stream grows.

const (
	checkDisksEvery = 4 * staging.MaxWrite // Bytes of a shard's stream.
	diskTimeout     = time.Second
)

// checkDisks returns an error if a replica lacks the space for a write, and for those that may follow
// before the next check. A replica that does not answer is no obstacle.
func (r *Restores) checkDisks(ctx context.Context, shard uint32, at, size uint64) error {
	m := r.n.Map()
	if m.Groups[shard] == nil || at%checkDisksEvery >= size {
		return nil
	}
	if size == staging.MaxWrite { // The streams of all shards grow together.
		size = checkDisksEvery * uint64(len(m.Groups))
	}
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	members, req := m.Groups[shard].Members, wire.AppendNumbers([]byte{diskStep}, uint64(shard), at+size)
	errs := make([]error, len(members))
	shardrpc.Each(len(members), func(i int) {
		var short []byte
		if id, n := members[i], m.Nodes[members[i]]; id == r.n.ID() {
			short = r.serveDisk(shard, at+size)
		} else if n != nil && r.n.Mux.Up(id) {
			short, _ = r.n.Mux.Call(ctx, id, n.PeerAddr(), core.SvcRestore, req)
		}
		if len(short) > 0 {
			errs[i] = fmt.Errorf("ERR node %s has %s", members[i], noSpace)
		}
	})
	return cmp.Or(errs...)
}

// serveDisk returns one byte if this node's replica cannot take a stream of the given size.
func (r *Restores) serveDisk(shard uint32, size uint64) []byte {
	if g := r.n.Groups()[shard]; g != nil && !g.Snapshots.CanStage(int64(size)) {
		return []byte{1}
	}
	return nil
}
