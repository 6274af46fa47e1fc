package placement

import (
	"math"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// As in Redis, maxmemory limits all data on a node, including replicas of shards that other nodes
// lead. Only a shard's leader evicts keys or rejects writes, so it computes the shard's share of
// the node's memory. The share is the shard's usage plus the free memory or, if the node is over
// the limit, a part of maxmemory in proportion to its usage. A follower's node may hold more data
// than the leader's. It sends its shares to the control leader in its redundancyReport, and the
// shard's leader uses the smallest share that it knows.
//
// Only the leader's decisions are in the log. Replicas would diverge if each decided for itself.
//
// Below rules.NodeMemory, maxmemory limits each shard. If the meaning changed with the level, a
// node with three shards would lose two thirds of its keys. Nodes therefore report whether they
// started with existing replicas. If one did, raising the level sets slots.Map.GroupMemory, which
// keeps the old meaning until CONFIG SET changes maxmemory. The flag marks the old meaning so that
// new clusters never need it, whatever their initial level. An empty keyspace would not identify a
// new cluster, because clients may write before the level rises.

// Memory divides a node's memory limit among its shards.
type Memory struct {
	n *core.Core
	// Whether maxmemory limits the node instead of each shard.
	perNode atomic.Bool
	// Shares on other nodes, by shard; nil if unknown. Copy on write.
	reported atomic.Pointer[map[uint32]groupShare]
	// See eviction_scores.go. It may be nil, and is copied on write.
	scores atomic.Pointer[map[uint32]uint64]
	// The revision of the shared settings that this node has applied.
	applied atomic.Uint64
	// Whether the node started with replicas. Fixed after startup.
	had bool
	// Whether the per-shard meaning was logged. Owned by the reconcile loop.
	warned bool
}

// NewMemory returns the Memory of a node.
func NewMemory(n *core.Core) Memory {
	return Memory{n: n}
}

// shareOf returns a shard's memory limit on a node, and how many bytes other shards should free for
// it. The shard uses used of the node's total bytes, and needs growth more. rivals is the usage of
// other shards whose keys are at least as good candidates for eviction.
//
// Any shard may use free memory. The shard with the best candidates covers the whole deficit, and
// shards with equally good ones share it in proportion to their usage. If each shard paid for its
// own growth, a busy one would evict recent keys while others keep keys that have been idle for
// days.
func shareOf(limit, used, total, growth, rivals int64) (share, others int64) {
	free := limit - total
	lack := growth - free
	if lack <= 0 {
		return used + free, 0
	}
	own := int64(math.Ceil(float64(lack) * float64(used) / float64(used+rivals)))
	return max(used+growth-own, 1), lack - own // Zero would mean no limit.
}

// marginShare is the divisor of maxmemory that gives the headroom when several shards share it. A
// write needs memory immediately, but other shards take time to evict.
const marginShare = 128

// holds returns the memory usage of all local replicas except one, and whether any of them has
// evictable keys.
func (mem *Memory) holds(without uint32) (bytes int64, evictable bool) {
	for id, g := range mem.n.Groups() {
		if id != without {
			bytes += g.Eviction.UsedMemory()
			evictable = evictable || g.Eviction.CanEvict()
		}
	}
	return bytes, evictable
}

// othersCanFree reports whether the other local replicas can evict about as much as the node's excess.
// If any evictable key were enough, shards would keep accepting writes by relying on each other.
func (mem *Memory) othersCanFree(group uint32, excess, limit int64) bool {
	const toleranceShare = 16 // The sizes are estimates.
	for id, g := range mem.n.Groups() {
		if id != group {
			excess -= g.Eviction.Evictable()
		}
	}
	return excess <= limit/toleranceShare
}

// Uncounted returns the memory that is exempt from the limit. In plain mode, the fixed overhead of
// a shard counts only once, so that the number of shards does not affect capacity.
func (mem *Memory) Uncounted() int64 {
	if mem.n.ClusterMode() {
		return 0
	}
	return int64(max(0, len(mem.n.Groups())-1)) * fsm.StartupMemory
}

// ShareMemory returns fsm.Options.Share of a group. That must not trigger eviction: each check calls
// it, so idle shards would keep waking each other.
func (mem *Memory) ShareMemory(group uint32) func(l fsm.MemoryLimit, used, growth int64) fsm.MemoryLimit {
	return func(l fsm.MemoryLimit, used, growth int64) fsm.MemoryLimit {
		if !mem.perNode.Load() {
			return l
		}
		others, evictable := mem.holds(group)
		limit := l.Max + mem.Uncounted()
		var rivals int64
		rivals, l.Least = mem.rivals(group)
		l.Max, l.Others = shareOf(limit, used, others+used, growth, rivals)
		if l.Elsewhere = evictable && mem.othersCanFree(group, others+used-limit, limit); evictable {
			l.Ahead = limit / marginShare
		}
		if s, ok := mem.reportedShare(group, limit); ok {
			l.Elsewhere = (l.Elsewhere || used <= l.Max) && (s.Elsewhere || used <= s.Bytes)
			if s.Bytes < l.Max {
				// Evicting other shards here would not help on that node.
				l.Max, l.Others, l.Least, l.Ahead = s.Bytes, 0, 0, min(l.Ahead, s.Bytes/marginShare)
			}
		}
		return l
	}
}

// HandleGrowth triggers eviction in the other shards when one has grown, whichever node leads it.
func (mem *Memory) HandleGrowth(group uint32) {
	if !mem.perNode.Load() {
		return
	}
	limit := mem.maxMemory() + mem.Uncounted()
	if total, _ := mem.holds(core.ControlGroup); total > limit-limit/marginShare/2 {
		mem.evictSoon(group)
	}
}

// evictSoon triggers eviction in all local shards except one.
func (mem *Memory) evictSoon(without uint32) {
	for id, g := range mem.n.Groups() {
		if id != without {
			g.Eviction.EvictSoon()
		}
	}
}

// maxMemory returns the applied maxmemory, or 0 if there is no limit or no replica.
func (mem *Memory) maxMemory() int64 {
	for _, g := range mem.n.Groups() {
		return g.Eviction.MaxMemory()
	}
	return 0
}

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

// UpdateLimitScope applies the map's meaning of maxmemory once the map's settings revision is
// applied. A value meant for each shard must not limit the node while its replacement is pending.
func (mem *Memory) UpdateLimitScope(settings uint64) {
	mem.applied.Store(settings)
	if m := mem.n.Map(); m.Settings == nil || settings >= m.Settings.Revision {
		mem.perNode.Store(m.Sharded() && (m.LimitsNodes() || !mem.n.ClusterMode()) || mem.n.ClusterMode() && m.LimitsNodes())
	}
}

// WarnOfGroupMemory logs once that maxmemory limits each shard, if that makes a difference.
func (mem *Memory) WarnOfGroupMemory(m *slots.Map) {
	if groups := len(mem.n.Groups()); mem.n.ClusterMode() && m.GroupMemory && groups > 1 && mem.maxMemory() > 0 && !mem.warned {
		mem.warned = true
		mem.n.Log.Warn("maxmemory still applies to each shard separately, as it did when this "+
			"cluster was created, so this node may use that much for every shard. To "+
			"limit the node's data as a whole, set the total with CONFIG SET maxmemory", "maxmemory", mem.maxMemory(), "groups", groups)
	}
}

// LimitGroups makes maxmemory limit each shard again. See slots.Map.LimitsNodes.
func (mem *Memory) LimitGroups() { mem.perNode.Store(false) }

// learn records the shares and scores of other nodes. The caller must not modify them afterwards.
func (mem *Memory) learn(a *redundancyAnswer) {
	mem.reported.Store(&a.Shares)
	mem.scores.Store(&a.Scores)
}

// HadData reports whether the node had replicas when it was started.
func (mem *Memory) HadData() bool { return mem.had }

// NoteInitialReplicas records whether the node has replicas at startup. It is called once, after
// the identity is loaded.
func (mem *Memory) NoteInitialReplicas() { mem.had = len(mem.n.Identity().Groups) > 0 }
