package eviction

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file keeps a node within maxmemory when its shards share that limit. The node also stores
// replicas of shards that other nodes lead, but only a primary can evict keys. The node therefore
// works in rounds: it asks the primaries for samples of their keys (a survey), and orders those
// with the best candidates to shrink. Writes wait while the node exceeds its limit by more than an
// allowance (allowance.go).

// A Coordinator evicts keys for a node. It is safe for concurrent use.
type Coordinator struct {
	*Gauge
	leaders *core.Leaders
	freed   atomic.Int64 // Since the last round.

	mu     sync.Mutex
	shards map[uint32]*shard
}

// A shard is the coordinator's state for a local replica.
type shard struct {
	admission
	link
}

// New returns the coordinator of a node, and adds its service to leaders.
func New(n *core.Core, leaders *core.Leaders) *Coordinator {
	c := &Coordinator{Gauge: &Gauge{n: n, wake: make(chan struct{}, 1)}, leaders: leaders, shards: map[uint32]*shard{}}
	c.mostAhead.Store(math.MaxInt64)
	leaders.AddService(core.SvcEvict, c.serve)
	return c
}

func (c *Coordinator) shard(id uint32) *shard {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards[id] == nil {
		c.shards[id] = &shard{admission: admission{node: c.Gauge, turn: make(chan struct{}, 1), holds: map[string]time.Time{}}}
	}
	return c.shards[id]
}

// Run runs rounds whenever they are needed, until the node stops.
func (c *Coordinator) Run() {
	for full := false; !c.n.Stopping(); {
		s, freed := c.state(), c.freed.Swap(0)
		needed := c.record(s, freed)
		wasFull := full
		full = needed && s.excess > c.allowance.bytes.Load()+s.margin() && c.stalled() < replyWait
		c.notify()
		// Sleep if there is nothing to evict. If the last round asked the primaries to hold their
		// writes (request.Full), one more is needed first, to release them.
		if !needed && !wasFull {
			select {
			case <-c.n.Stop:
			case <-c.wake:
			}
			continue
		}
		c.round(request{Limit: s.limit, Settings: s.settings, Full: full})
		if c.freed.Load() == 0 && c.deficit(c.state()) > 0 {
			time.Sleep(min(c.stalled()/2, retryEvery))
		}
	}
}

// round surveys the shards, and orders the evictions that are still needed by their replies.
func (c *Coordinator) round(common request) {
	ids, surveys := c.survey(common)
	c.mostAhead.Store(evictable(surveys) / aheadShare)
	s := c.state()
	deficit, allowed := c.deficit(s), c.allowance.bytes.Load()
	orders := map[uint32]store.EvictionOrder{}
	// A large deficit is only halved in each round; see roundShare.
	for i, o := range plan(surveys, min(deficit, max(deficit/2, s.limit/roundShare))) {
		if o.Paced = s.excess > 0 && s.excess <= allowed; o.Bytes > 0 {
			orders[ids[i]] = o
		}
	}
	c.order(common, orders)
}

// Admission returns store.GroupOptions.SharedMemory for a shard.
func (c *Coordinator) Admission(group uint32) store.SharedMemory { return &c.shard(group).admission }
