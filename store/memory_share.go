package store

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
)

// All shards of a node can grow at the same time, so each entry gets only its shard's part of the
// free memory. Before a shard takes another part, the node applies what the others have taken. A pool in
// the process would refuse less, but would miss the shards whose primaries are on other nodes.

// leastShare is the number of bytes that any entry may use, unless memory is low.
const leastShare = 1 << 20

// shareOf returns how much of the free memory an entry may use. That is enough for its largest
// operation, which affords has admitted. The caller holds the shard's lock.
func (s *shardState) shareOf(free int64, reqs []*request) int64 {
	shards := shardsInMemory.Load()
	if shards < 2 || free == math.MaxInt64 {
		return free
	}
	share := free / 4 * 3 / shards // The rest is for the growth between two calls of awaitNeighbors.
	for _, q := range reqs {
		for i := 0; i < len(q.unit.Ops) && s.promised.Load() > share; i++ {
			share = max(share, s.machine.Demand(&q.unit.Ops[i]))
		}
	}
	return min(free, min(share, free)+leastShare+copies*requestBytes(reqs))
}

// neighbors maps each *Replica of the process that has data to an index that it has failed to apply in
// time, or to 0.
var neighbors sync.Map

// awaitNeighbors waits until all shards of the process have applied their logs, if this one has grown
// much since it last did so, or is about to. Only the proposer calls it.
func (g *Group) awaitNeighbors() {
	const timeout = 2 * time.Second
	shards, used := shardsInMemory.Load(), g.Eviction.UsedMemory()
	g.awaitedAt = min(g.awaitedAt, used)
	if grown := used - g.awaitedAt + g.promised.Load(); shards < 2 || grown < leastShare || grown < headroom.Growth()/8/shards {
		return
	}
	g.awaitedAt = used
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for key, overdue := range neighbors.Range {
		r := key.(*Replica)
		for last := r.lastIndex(); r.hasApplied(overdue.(uint64)) && !r.hasApplied(last); {
			if !retry.SleepOrStop(ctx, g.stopped, time.Millisecond) {
				neighbors.CompareAndSwap(r, overdue, last) // It must not delay this shard again.
				break
			}
		}
	}
}

// primaryNodes counts the nodes that are the primary of some shard of this process.
func primaryNodes() int64 {
	nodes := map[raft.ServerID]bool{}
	for r := range neighbors.Range {
		_, id := r.(*Replica).raft.LeaderWithID()
		nodes[id] = true
	}
	return int64(max(len(nodes), 1))
}
