package placement

// maxmemory limits all replicas on a node together, but only a shard's primary can refuse writes. A
// node that is full and has nothing to evict therefore reports a limit, or share, for each shard
// that it follows, above which the primary refuses writes. Reports are late, so a primary obeys one
// only if it refers to the current settings, and says something that the primary cannot see on its
// own node.

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// groupShare is a shard's memory limit on a node that is full.
type groupShare struct {
	Bytes     int64 `json:"bytes"`
	Elsewhere bool  `json:"elsewhere,omitempty"` // Only earlier releases set it. See refuses.

	// Earlier releases omit the following fields.
	//
	// Until is the first revision of the shared settings that the node had not applied.
	Until uint64 `json:"until,omitempty"`
	// Mirrored is the node's limit if the primary's node has all of its shards, and otherwise zero.
	Mirrored int64 `json:"mirrored,omitempty"`
}

// binds reports whether a primary must obey s. limit is the memory limit of the primary's node. The
// primary ignores a share that predates the current settings. It also ignores a share if its own
// node has all of the reporting node's shards and no higher limit, because its own node is then at
// least as full.
func (s groupShare) binds(m *slots.Map, limit int64) bool {
	outdated := s.Until != 0 && m.Settings != nil && m.Settings.Revision >= s.Until
	return !outdated && s.Mirrored < limit
}

// refuses reports whether s asks the primary to refuse writes. evictable tells whether the shard
// has keys to evict. Earlier releases, whose Until is 0, also report shares to ask for eviction:
// from this shard if it is evictable or, with Elsewhere, from others. Those shares refuse nothing.
func (s groupShare) refuses(evictable bool) bool { return !s.Elsewhere && (s.Until != 0 || !evictable) }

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

// shares returns the limits for the shards that other nodes lead, if they must refuse writes.
func (mem *Memory) shares() map[uint32]groupShare {
	settings, exhausted := mem.gauge.Exhausted()
	limit, _ := mem.gauge.Limit()
	total, _ := mem.gauge.Usage(core.ControlGroup)
	if !exhausted || limit == 0 || total <= limit {
		return nil
	}
	all := map[uint32]groupShare{}
	for id, g := range mem.n.Groups() {
		if g.Serving() == 0 {
			share := groupShare{Bytes: max(g.Eviction.UsedMemory()+limit-total, 1), Until: settings + 1}
			if mem.isMirrored(id) {
				share.Mirrored = limit
			}
			all[id] = share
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
