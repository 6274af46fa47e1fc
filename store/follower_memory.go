package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
)

// This file stops the growth of a shard when one of its followers is short of memory. A follower can
// have much less free memory than its primary, because of its own clients, or a fragmented heap.
// Large writes reserve memory there (memory_needs.go). For small ones, the primary asks in the
// background whenever they add up to a large one, and the follower's reserve covers the delay.
//
// A follower could instead stop applying its log. But only later entries can free its memory.

// followerPollInterval is the time between two questions while a follower is short of memory.
const followerPollInterval = 100 * time.Millisecond

// followerMemory is what a primary knows about the memory of its followers.
type followerMemory struct {
	askedAt int64 // The size of the shard at the last question, or any lower size since.
	asking  atomic.Bool
	// fullAt is the size of this process's data when a follower became short, or 0 if none is.
	fullAt atomic.Int64
	// inReserve means that the follower has also used up a part of its reserve (headroom.InReserve).
	inReserve atomic.Bool
}

// short reports whether the data must not grow. Deleting data permits writes again at once, without
// waiting for the followers to confirm that they have freed it.
func (f *followerMemory) short() bool {
	at := f.fullAt.Load()
	return at != 0 && headroom.Data() > at-leastShare
}

// shortage reports whether this process or a follower is low on memory, after bytes more, and whether
// one of them has begun to use its reserve.
func (f *followerMemory) shortage(bytes int64) (low, inReserve bool) {
	here, there := headroom.Low(bytes), f.short()
	return here || there, here && headroom.InReserve() || there && f.inReserve.Load()
}

// checkFollowers starts asking the followers if the shard has grown enough. Only the proposer calls it.
func (g *Group) checkFollowers() {
	f, used := &g.followerMemory, g.Eviction.UsedMemory()
	f.askedAt = min(f.askedAt, used)
	grown := (used - f.askedAt) * max(shardsInMemory.Load(), 1) // The other shards may grow as much.
	if g.opt.ShortOfMemory == nil || headroom.Negligible(grown) || !f.asking.CompareAndSwap(false, true) {
		return
	}
	f.askedAt = used
	go func() { // It ends with the shortage, the leadership or the shard.
		defer f.asking.Store(false)
		defer f.fullAt.Store(0)
		for g.Serving() != 0 {
			data := max(headroom.Data(), 1)
			node, inReserve := g.opt.ShortOfMemory(g.memberNodes(), g.ID())
			if f.inReserve.Store(inReserve); node == "" {
				return
			}
			if f.fullAt.CompareAndSwap(0, data) {
				g.log.Warn("refusing writes that add data, because a follower is short of memory", "node", node)
			}
			if !retry.SleepOrStop(context.Background(), g.stopped, followerPollInterval) {
				return
			}
		}
	}()
}
