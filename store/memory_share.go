package store

import (
	"context"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
)

// This file keeps writes from exceeding the memory limit of the process. A replica cannot refuse a
// committed entry for lack of its own memory, so the primary logs an allowance with the entry: the
// bytes that its commands may allocate. Every replica then refuses the same commands.
//
// All shards of a node can grow at the same time, so each entry gets only its shard's part of the
// free memory. Before a shard that has grown takes another part, it waits until the node's other
// shards have applied their logs, so that the free memory reflects their growth too. One pool for
// the whole process would refuse fewer commands, but it could not limit the shards whose primaries
// are on other nodes.

// leastShare is the number of bytes that any entry may use.
const leastShare = 1 << 20

// allowance returns how many bytes the commands of an entry may allocate. That is normally the
// shard's part of the free memory, but it rises to what the largest command needs if that still
// fits. The caller holds the shard's lock.
func (s *shardState) allowance(reqs []*request) int64 {
	free, shards := headroom.Allowance(), shardsInMemory.Load()
	if shards < 2 {
		return free
	}
	share := free / 4 * 3 / shards // The rest is for the growth between two calls of awaitNeighbors.
	if reserved := s.promised.bytes(); max(reserved, headroom.Asking) > share {
		unclaimed := free - headroom.Promised() + reserved // Other shards have reserved the rest.
		share = max(share, min(s.largestDemand(reqs), max(unclaimed, headroom.Asking)))
	}
	return min(free, share+leastShare+copies*requestBytes(reqs))
}

// growthLimit returns how many bytes an entry may add to the data. If memory permits, it exceeds
// the allowance, so that a large command that uses up its allowance does not make the small writes
// after it fail. The caller holds the shard's lock.
func (s *shardState) growthLimit(reqs []*request) int64 {
	return min(headroom.Growth(), s.allowance(reqs)+leastShare)
}

// captureRoom returns the fsm.Header.CaptureRoom for an entry. The caller holds the shard's lock.
func (s *shardState) captureRoom(reqs []*request) int64 {
	if len(s.machine.Captures().Definitions()) == 0 {
		return 0
	}
	if _, inReserve := s.followerMemory.shortage(0); inReserve {
		return fsm.NoCaptureRoom
	}
	return max(s.allowance(reqs), headroom.Allowance()/4)
}

// guardCaptures marks the requests that may use much of the captureRoom, so that their entry can end
// early. The caller holds the shard's lock.
func (s *shardState) guardCaptures(reqs []*request) {
	const unguardedShare = 8 // Several entries can be in flight.
	room := s.captureRoom(reqs) / unguardedShare
	if room == 0 {
		return
	}
	for _, q := range reqs {
		growth := s.machine.Captures().Growth(q.unit.Ops[q.from:])
		room -= growth
		q.mayFill = q.mayFill || growth > 0 && room < 0
	}
}

func (s *shardState) largestDemand(reqs []*request) (bytes int64) {
	for _, q := range reqs {
		if q.unit.RunsScript() { // Even on a full node, a script must be able to delete keys.
			bytes = max(bytes, headroom.Asking)
		}
		for i := range q.unit.Ops {
			bytes = max(bytes, s.machine.Demand(&q.unit.Ops[i]))
		}
	}
	return bytes
}

// neighbors maps each *Replica of the process that has data to an index that it has failed to apply in
// time, or to 0.
var neighbors sync.Map

// awaitNeighbors waits until all shards of the process have applied their logs, if this one has grown
// much since it last did so, or is about to. Only the proposer calls it.
func (g *Group) awaitNeighbors() {
	const timeout = 2 * time.Second
	shards, used := max(shardsInMemory.Load(), 1), g.Eviction.UsedMemory()
	g.awaitedAt = min(g.awaitedAt, used)
	if grown := used - g.awaitedAt + g.promised.bytes(); grown < leastShare || grown < headroom.Growth()/8/shards {
		return
	}
	g.awaitedAt = used
	g.flight.drain()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	AwaitAllApplied(ctx, g.stopped)
}

// AwaitAllApplied waits until all shards of the process have applied what is now in their logs, ctx
// is done or stop is closed. It skips a shard that has not recovered from an earlier timeout.
func AwaitAllApplied(ctx context.Context, stop <-chan struct{}) {
	for key, overdue := range neighbors.Range {
		r := key.(*Replica)
		for last := r.lastIndex(); r.hasApplied(overdue.(uint64)) && !r.hasApplied(last); {
			if !retry.SleepOrStop(ctx, stop, time.Millisecond) {
				// Do not wait for this replica again until it has applied that index.
				neighbors.CompareAndSwap(r, overdue, last)
				break
			}
		}
	}
}

// primaryNodes counts the nodes that are the primary of some shard of this process.
func primaryNodes() int64 {
	nodes := map[string]bool{}
	for r := range neighbors.Range {
		if _, id := r.(*Replica).raft.LeaderWithID(); id != "" {
			nodes[slots.NodeOf(string(id))] = true
		}
	}
	return int64(max(len(nodes), 1))
}

// memberNodes returns the IDs of the nodes that have a replica of the shard.
func (r *Replica) memberNodes() (nodes []string) {
	for _, m := range r.members() {
		nodes = append(nodes, slots.NodeOf(string(m.ID)))
	}
	return nodes
}
