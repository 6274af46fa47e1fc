package placement

import (
	"math"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// maxmemory limits the data that a node holds, as in Redis: those of all its replicas, also of groups that other nodes lead. Only
// the leader of a group evicts keys or refuses writes. So it works out what its group may take of its node's memory: what it has and
// what is free, or, if the node has too much, as large a part of maxmemory as the group has of the data. A follower's node may hold
// more than the leader's. It reports what it has room for to the leader of the control group, with its redundancyReport, and the
// group's leader goes by the smallest share that it knows of.
//
// Nothing of this is in the log but what the leader decides: replicas that looked for themselves would differ.
//
// Before rules.NodeMemory maxmemory was the limit of each group, and whoever set it then has counted with that: a node of three groups
// would lose two thirds of its keys with the level's rise. So a node that was started with replicas from before says so, and the rise to
// that level notes that the meaning stays (slots.Map.GroupMemory), until CONFIG SET names maxmemory. The note is about the old meaning,
// as new clusters then need none, whatever the level at which they begin. That there are no keys yet would be no sign of a new cluster:
// clients may be faster than the level.

// Memory says how much the data of a node may take, and each group's part of it.
type Memory struct {
	n        *core.Core
	perNode  atomic.Bool                           // maxmemory limits the node and not each group
	reported atomic.Pointer[map[uint32]groupShare] // by group, what other nodes have room for; nil: nothing was heard. Never changed
	had      bool                                  // the node had replicas when it was started; fixed after construction
	warned   bool                                  // that the old meaning holds; of reconcileLoop
}

// NewMemory returns the Memory of a node.
func NewMemory(n *core.Core) Memory {
	return Memory{n: n}
}

// groupShare is what a group's data may take on a node that has more data than it may.
type groupShare struct {
	Bytes     int64 `json:"bytes"`
	Elsewhere bool  `json:"elsewhere,omitempty"` // other replicas there have keys to evict
}

// shareOf returns how much memory the data of a group may take on a node, and how much of what it lacks others are to free. The group's data take
// used of the total bytes that those of all replicas take, and are about to grow. Those of others that have keys to evict which are no worse
// take rivals. It is a pure function.
//
// What is free is for whoever comes. Who has the best keys to evict pays for all that is missing, and those with keys as good as each other's pay
// in proportion to what they have. If a group paid for its own growth with its own keys, a busy one would forget what it has just learnt
// while others keep what nobody has asked for in days.
func shareOf(limit, used, total, growth, rivals int64) (share, others int64) {
	free := limit - total
	lack := growth - free
	if lack <= 0 {
		return used + free, 0
	}
	own := int64(math.Ceil(float64(lack) * float64(used) / float64(used+rivals)))
	return max(used+growth-own, 1), lack - own // 0 would be no limit
}

// marginShare is which part of maxmemory is kept free where several groups share it: who writes needs room at once, and others take a moment to make it.
const marginShare = 128

// holds returns how much memory the data of all replicas here take, and whether one of them has keys to evict, that of one group left out.
func (mem *Memory) holds(without uint32) (bytes int64, evictable bool) {
	for id, g := range mem.n.Groups() {
		if id != without {
			bytes += g.Eviction.UsedMemory()
			evictable = evictable || g.Eviction.CanEvict()
		}
	}
	return bytes, evictable
}

// Uncounted returns how much memory replicas take here that doesn't count: in plain mode what groups without data take does once, so that
// it makes no difference among how many the keys are divided.
func (mem *Memory) Uncounted() int64 {
	if mem.n.ClusterMode() {
		return 0
	}
	return int64(max(0, len(mem.n.Groups())-1)) * fsm.StartupMemory
}

// ShareMemory returns fsm.Options.Share of a group.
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
		if l.Elsewhere = evictable; evictable {
			l.Ahead = limit / marginShare
		}
		if l.Others > 0 || growth > 0 && others+used+growth > limit {
			mem.evictSoon(group)
		}
		if reported := mem.reported.Load(); reported != nil {
			if s, ok := (*reported)[group]; ok {
				l.Elsewhere = (l.Elsewhere || used <= l.Max) && (s.Elsewhere || used <= s.Bytes)
				if s.Bytes < l.Max {
					l.Max, l.Others, l.Least = s.Bytes, 0, 0 // what others have here is no help there
				}
			}
		}
		return l
	}
}

// rivals returns how much memory the data of those groups take here that have keys to evict no worse than a group's own, and how good the best
// of them are: see fsm.Evictor.Typical. Another node may lead them and have memory to spare: then the group soon does without them.
func (mem *Memory) rivals(group uint32) (bytes int64, least uint64) {
	groups, own := mem.n.Groups(), uint64(0)
	if g := groups[group]; g != nil {
		own = g.Eviction.Typical()
	}
	for id, g := range groups {
		if id == group || !g.Eviction.CanEvict() {
			continue
		}
		typical := g.Eviction.Typical()
		if least = max(least, typical); typical >= own {
			bytes += g.Eviction.UsedMemory()
		}
	}
	return bytes, least
}

// HandleGrowth has the other groups make room when one has grown, whichever node leads it.
func (mem *Memory) HandleGrowth(group uint32) {
	if !mem.perNode.Load() {
		return
	}
	limit := mem.maxMemory() + mem.Uncounted()
	if total, _ := mem.holds(core.ControlGroup); total > limit-limit/marginShare/2 {
		mem.evictSoon(group)
	}
}

// evictSoon has the others make room for what a group has taken.
func (mem *Memory) evictSoon(without uint32) {
	for id, g := range mem.n.Groups() {
		if id != without {
			g.Eviction.EvictSoon()
		}
	}
}

// maxMemory returns maxmemory as it is in force here, 0 if there is none or no replica.
func (mem *Memory) maxMemory() int64 {
	for _, g := range mem.n.Groups() {
		return g.Eviction.MaxMemory()
	}
	return 0
}

// MaxMemory returns how much memory the data on this node may take by a value of maxmemory. Where that is the limit of each group it is
// a multiple.
func (mem *Memory) MaxMemory(value int64) int64 {
	if mem.LimitsNode() {
		return value
	}
	return value * int64(max(1, len(mem.n.Groups())))
}

// LimitsNode reports whether maxmemory limits the data of the node, and not those of each group.
func (mem *Memory) LimitsNode() bool { return !mem.n.ClusterMode() || mem.n.Map().LimitsNodes() }

// shares returns what the groups that others lead may take here, if the node has more data than it may.
func (mem *Memory) shares() map[uint32]groupShare {
	limit := mem.maxMemory()
	if limit > 0 {
		limit += mem.Uncounted()
	}
	total, _ := mem.holds(core.ControlGroup)
	if limit == 0 || total <= limit || !mem.perNode.Load() {
		return nil
	}
	all, best := map[uint32]groupShare{}, uint64(0)
	for _, g := range mem.n.Groups() {
		if g.Eviction.CanEvict() {
			best = max(best, g.Eviction.Typical())
		}
	}
	for id, g := range mem.n.Groups() {
		_, elsewhere := mem.holds(id)
		if elsewhere && g.Eviction.Typical() < best && total <= limit+limit/marginShare {
			continue // those with better keys can still do it alone
		}
		if g.Serving() == 0 && (g.Eviction.CanEvict() || !elsewhere) { // else it has nothing to give, and needn't refuse anything
			used := g.Eviction.UsedMemory()
			rivals := int64(0)
			if elsewhere {
				rivals = total - used
			}
			share, _ := shareOf(limit, used, total, 0, rivals)
			all[id] = groupShare{share, elsewhere}
		}
	}
	return all
}

// smallest enters shares of another node where they are smaller.
func smallest(all, more map[uint32]groupShare) {
	for id, s := range more {
		if known, ok := all[id]; ok {
			s = groupShare{min(s.Bytes, known.Bytes), s.Elsewhere && known.Elsewhere}
		}
		all[id] = s
	}
}

// UpdateLimitScope puts in force what the map says about maxmemory, once the settings of that map are: a value that was meant for each
// group must not limit the node while the next one is on its way.
func (mem *Memory) UpdateLimitScope(settings uint64) {
	if m := mem.n.Map(); m.Settings == nil || settings >= m.Settings.Revision {
		mem.perNode.Store(m.Sharded() && (m.LimitsNodes() || !mem.n.ClusterMode()) || mem.n.ClusterMode() && m.LimitsNodes())
	}
}

// WarnOfGroupMemory logs once that maxmemory has its old meaning, where that makes a difference.
func (mem *Memory) WarnOfGroupMemory(m *slots.Map) {
	if groups := len(mem.n.Groups()); mem.n.ClusterMode() && m.GroupMemory && groups > 1 && mem.maxMemory() > 0 && !mem.warned {
		mem.warned = true
		mem.n.Log.Warn("maxmemory still applies to each shard separately, as it did when this "+
			"cluster was created, so this node may use that much for every shard. To "+
			"limit the node's data as a whole, set the total with CONFIG SET maxmemory", "maxmemory", mem.maxMemory(), "groups", groups)
	}
}

// LimitGroups has maxmemory limit each group again: see slots.Map.LimitsNodes.
func (mem *Memory) LimitGroups() { mem.perNode.Store(false) }

// learnShares notes what other nodes have room for. Nobody changes the map any more.
func (mem *Memory) learnShares(shares *map[uint32]groupShare) { mem.reported.Store(shares) }

// HadData reports whether the node had replicas when it was started.
func (mem *Memory) HadData() bool { return mem.had }

// NoteInitialReplicas records whether the node has replicas at startup. It is called once, after
// the identity is loaded.
func (mem *Memory) NoteInitialReplicas() { mem.had = len(mem.n.Identity().Groups) > 0 }
