package placement

import (
	"math"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/eviction"
	"github.com/quorate/quorate/slots"
)

// As in Redis, maxmemory limits all data on a node, including replicas of shards that other nodes
// lead. Package eviction keeps the node within that limit. If nothing can be evicted, each primary
// refuses writes above its share: the shard's usage plus the node's free memory. A follower's node may
// hold more data than the primary's, and then reports a smaller share (memory_shares.go).
//
// Only the leader's decisions are in the log. Replicas would diverge if each decided for itself.
//
// Below the feature level rules.NodeMemory, maxmemory limits each shard. If the meaning changed
// with the level, a node with three shards would lose two thirds of its keys. Nodes therefore
// report whether they started with existing replicas. If one did, raising the level sets
// slots.Map.GroupMemory, which keeps the old meaning until CONFIG SET changes maxmemory.
//
// GroupMemory marks the old meaning, and not the new one, so that a new cluster needs no flag,
// whatever its initial level. Checking for keys instead of replicas would not identify a new
// cluster, because clients may write before the level rises.

// Memory divides a node's memory limit among its shards.
type Memory struct {
	n     *core.Core
	gauge *eviction.Gauge
	// Shares on other nodes, by shard; nil if unknown. Copy on write.
	reported atomic.Pointer[map[uint32]groupShare]
	// Whether the node started with replicas. Fixed after startup.
	had bool
	// Whether the per-shard meaning was logged. Owned by the reconcile loop.
	warned bool
}

// NewMemory returns the Memory of a node.
func NewMemory(n *core.Core, gauge *eviction.Gauge) Memory {
	return Memory{n: n, gauge: gauge}
}

// Uncounted returns the memory that is exempt from the limit. See eviction.Gauge.Uncounted.
func (mem *Memory) Uncounted() int64 { return mem.gauge.Uncounted() }

// ShareMemory returns fsm.Options.Share of a shard. A share has the policy NoEviction, because the
// shard evicts only when package eviction tells it to.
func (mem *Memory) ShareMemory(group uint32) func(l fsm.MemoryLimit, used, growth int64) fsm.MemoryLimit {
	return func(l fsm.MemoryLimit, used, _ int64) fsm.MemoryLimit {
		if !mem.gauge.Shared.Load() { // maxmemory limits each shard.
			return l
		}
		g, limit := mem.n.Groups()[group], l.Max+min(mem.Uncounted(), math.MaxInt64-l.Max)
		own := g != nil && g.Eviction.CanEvict()
		others, evictable := mem.gauge.Usage(group)
		l.Max, l.Policy = max(limit-others, 1), fsm.NoEviction // Zero would mean no limit.
		// While eviction can free memory on this node, the shard refuses no writes (Elsewhere). A
		// share that another node has reported overrides that.
		l.Elsewhere = own || evictable && !mem.gauge.Stuck()
		if s, ok := mem.reportedShare(group, limit); ok && s.refuses(own) && used > s.Bytes {
			l.Max, l.Elsewhere = min(l.Max, s.Bytes), false
		}
		return l
	}
}

// HandleGrowth triggers eviction when a shard has grown, whichever node leads it.
func (mem *Memory) HandleGrowth(uint32) { mem.gauge.Check() }

// MaxMemory returns the node's total memory limit for a value of maxmemory. It is a multiple of the
// value if that limits each shard.
func (mem *Memory) MaxMemory(value int64) int64 {
	if mem.LimitsNode() {
		return value
	}
	return value * int64(max(1, len(mem.n.Groups())))
}

// LimitsNode reports whether maxmemory limits the data of the node, and not those of each group.
func (mem *Memory) LimitsNode() bool { return !mem.n.ClusterMode() || mem.n.Map().LimitsNodes() }

// UpdateLimitScope makes maxmemory limit either the node or each shard, as the slot map says.
// settings is the revision of the cluster-wide settings that this node has applied. While that is
// behind the map's, the scope stays, or an old value that was meant for each shard would limit the
// whole node.
func (mem *Memory) UpdateLimitScope(settings uint64) {
	mem.gauge.Settings.Store(settings)
	if m := mem.n.Map(); m.Settings == nil || settings >= m.Settings.Revision {
		mem.gauge.Shared.Store(m.Sharded() && (m.LimitsNodes() || !mem.n.ClusterMode()) || mem.n.ClusterMode() && m.LimitsNodes())
	}
	mem.gauge.Check()
}

// WarnOfGroupMemory logs once that maxmemory limits each shard, if that makes a difference.
func (mem *Memory) WarnOfGroupMemory(m *slots.Map) {
	if groups := len(mem.n.Groups()); mem.n.ClusterMode() && m.GroupMemory && groups > 1 && mem.gauge.MaxMemory() > 0 && !mem.warned {
		mem.warned = true
		mem.n.Log.Warn("maxmemory still applies to each shard separately, as it did when this "+
			"cluster was created, so this node may use that much for every shard. To "+
			"limit the node's data as a whole, set the total with CONFIG SET maxmemory", "maxmemory", mem.gauge.MaxMemory(), "groups", groups)
	}
}

// LimitGroups makes maxmemory limit each shard again. See slots.Map.LimitsNodes. The node calls it
// before it applies settings whose maxmemory is meant for each shard, so that this value never
// limits the whole node.
func (mem *Memory) LimitGroups() { mem.gauge.Shared.Store(false) }

// learn records the shares of other nodes. The caller must not modify them afterwards.
func (mem *Memory) learn(a *redundancyAnswer) { mem.reported.Store(&a.Shares) }

// HadData reports whether the node had replicas when it was started.
func (mem *Memory) HadData() bool { return mem.had }

// NoteInitialReplicas records whether the node has replicas at startup. It is called once, after
// the identity is loaded.
func (mem *Memory) NoteInitialReplicas() { mem.had = len(mem.n.Identity().Groups) > 0 }
