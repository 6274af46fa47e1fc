package placement

// A full node reports a limit for each shard that it follows. Reports are late and
// mostly ignore which keys are in use, so a primary obeys one only if it refers to the current settings,
// and says something that the primary cannot see on its own node.

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// groupShare is a shard's memory limit on a node that is nearly full.
type groupShare struct {
	Bytes     int64 `json:"bytes"`
	Elsewhere bool  `json:"elsewhere,omitempty"` // Other replicas on that node have evictable keys.

	// Earlier releases omit the following fields.
	//
	// Until is the first revision of the shared settings that the node had not applied.
	Until uint64 `json:"until,omitempty"`
	// Mirrored is the node's limit if the primary's node has all of its shards, and otherwise zero.
	Mirrored int64 `json:"mirrored,omitempty"`
}

// binds reports whether a primary whose own node has that limit must obey s.
func (s groupShare) binds(m *slots.Map, limit int64) bool {
	outdated := s.Until != 0 && m.Settings != nil && m.Settings.Revision >= s.Until
	return !outdated && s.Mirrored < limit
}

// reportedShare returns the share of a shard on other nodes, if one binds this node.
func (mem *Memory) reportedShare(group uint32, limit int64) (s groupShare, ok bool) {
	if reported := mem.reported.Load(); reported != nil {
		s, ok = (*reported)[group]
	}
	return s, ok && s.binds(mem.n.Map(), limit)
}

// isMirrored reports whether the node of a shard's primary has replicas of all local shards.
func (mem *Memory) isMirrored(group uint32) bool {
	groups := mem.n.Map().Groups
	for id := range mem.n.Groups() {
		if groups[group] == nil || groups[id] == nil || !slices.Contains(groups[id].Members, groups[group].Leader) {
			return false
		}
	}
	return true
}

// shares returns the limits for the shards that other nodes lead, if this node is nearly full.
func (mem *Memory) shares() map[uint32]groupShare {
	until := mem.applied.Load() + 1 // First, so that the limit is at least as recent.
	limit := mem.maxMemory()
	if limit > 0 {
		limit += mem.Uncounted()
	}
	total, _ := mem.holds(core.ControlGroup)
	switch target := limit - 2*(limit/marginShare); {
	case limit == 0 || total <= target || !mem.perNode.Load():
		return nil
	case total <= limit:
		return mem.sharesAhead(target, total, until)
	}
	all, best := map[uint32]groupShare{}, uint64(0)
	for _, g := range mem.n.Groups() {
		if g.Eviction.CanEvict() {
			score, _ := mem.scoreOf(g)
			best = max(best, score)
		}
	}
	for id, g := range mem.n.Groups() {
		_, elsewhere := mem.holds(id)
		if score, _ := mem.scoreOf(g); elsewhere && score < best && total <= limit+limit/marginShare {
			continue // Shards with better candidates can still free enough.
		}
		// Otherwise it has nothing to evict and need not reject writes.
		if g.Serving() == 0 && (g.Eviction.CanEvict() || !elsewhere) {
			used := g.Eviction.UsedMemory()
			rivals := int64(0)
			if elsewhere {
				rivals = total - used
			}
			share := groupShare{Elsewhere: elsewhere, Until: until}
			if share.Bytes, _ = shareOf(limit, used, total, 0, rivals); mem.isMirrored(id) {
				share.Mirrored = limit
			}
			all[id] = share
		}
	}
	return all
}

// sharesAhead asks the shards with the best candidates to bring this node down to target, if their
// primaries cannot see that it is full. A busy shard would otherwise keep the node just within its limit
// by evicting its own recent keys, and never get more memory. These shares refuse no writes.
func (mem *Memory) sharesAhead(target, total int64, until uint64) map[uint32]groupShare {
	all, worst := map[uint32]groupShare{}, uint64(math.MaxUint64)
	for _, g := range mem.n.Groups() {
		if score, known := mem.scoreOf(g); known && g.Eviction.CanEvict() {
			worst = min(worst, score)
		}
	}
	for id, g := range mem.n.Groups() {
		score, _ := mem.scoreOf(g)
		if score <= worst || g.Serving() != 0 || !g.Eviction.CanEvict() || mem.isMirrored(id) {
			continue
		}
		if rivals, best := mem.rivals(id); score >= best {
			bytes, _ := shareOf(target, g.Eviction.UsedMemory(), total, 0, rivals)
			all[id] = groupShare{Bytes: bytes, Elsewhere: true, Until: until}
		}
	}
	return all
}

// smallest merges another node's shares into all, keeping the smaller limits.
func smallest(all, more map[uint32]groupShare) {
	for id, s := range more {
		if known, ok := all[id]; ok {
			s = groupShare{Bytes: min(s.Bytes, known.Bytes), Elsewhere: s.Elsewhere && known.Elsewhere,
				Until: min(cmp.Or(s.Until, known.Until), cmp.Or(known.Until, s.Until)), Mirrored: min(s.Mirrored, known.Mirrored)}
		}
		all[id] = s
	}
}
