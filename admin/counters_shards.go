package admin

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
)

// Requests are counted by shard on the node that receives them, and the manager adds up the nodes.
// Counting on the replica that executes them would need no such sum, but a replica cannot tell a
// client's request from a retry or an operator's command, and never sees cross-shard reads.

// shardCounters counts client requests by shard. The zero value is ready for concurrent use.
type shardCounters struct {
	byShard sync.Map // uint32 -> *shardCounter
}

// shardCounter holds the number of a shard's requests and their total duration.
type shardCounter struct{ calls, micros atomic.Int64 }

func (c *shardCounters) of(shard uint32) *shardCounter {
	v, ok := c.byShard.Load(shard)
	if !ok {
		v, _ = c.byShard.LoadOrStore(shard, &shardCounter{})
	}
	return v.(*shardCounter)
}

func (c *shardCounters) add(shard uint32, n int64, took time.Duration) {
	if n > 0 && shard != 0 {
		counter := c.of(shard)
		counter.calls.Add(n)
		counter.micros.Add(n * took.Microseconds())
	}
}

// observe counts each command for every shard that has one of its keys. single is true on a plain
// server with one shard, whose commands carry no slot.
func (c *shardCounters) observe(m *slots.Map, single bool, ops []fsm.Op, took time.Duration) {
	shard, n := slots.FirstGroup, int64(0) // consecutive commands of one shard are added together
	for i := range ops {
		switch op := &ops[i]; {
		case op.Cmd == nil:
			c.observe(m, single, op.Tx, took)
		case single:
			n++
		case len(op.Across) > 0:
			seen := make([]uint32, 0, 16)
			for _, slot := range op.Across {
				if owner := m.Slots[slot]; !slices.Contains(seen, owner) {
					seen = append(seen, owner)
					c.add(owner, 1, took)
				}
			}
		case op.Slot >= 0:
			if owner := m.Slots[op.Slot]; owner != shard {
				c.add(shard, n, took)
				shard, n = owner, 0
			}
			n++
		}
	}
	c.add(shard, n, took)
}

// info formats a shard's counters for INFO.
func (c *shardCounters) info(shard uint32) string {
	counter := c.of(shard)
	return fmt.Sprintf("calls=%d,usec=%d", counter.calls.Load(), counter.micros.Load())
}

// CountByShard records a batch of client commands that was answered after took.
func (c *Counters) CountByShard(m *slots.Map, cluster bool, ops []fsm.Op, took time.Duration) {
	c.shards.observe(m, !cluster && !m.Sharded(), ops, took)
}
