package slots

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/rules"
)

// A shard that has permanently lost its majority can be recovered from one surviving replica, while
// the other shards stay available. Raft can no longer change its membership, so the control group,
// which still has a majority, recreates the shard with a single member that takes over the
// survivor's data. Normal placement then adds replicas.
//
// The lost replicas may return and elect a leader among themselves. Each replica that a node has of
// a shard is a numbered incarnation ("life") with its own Raft ID. Two rules fence the lost ones
// off:
//
//   - All earlier incarnations are removed, including the survivor's. Their messages cannot reach
//     the new replicas (incarnation.go), and they are deleted.
//   - Terms restart above any that the old replicas can reach: the upper 32 bits of a term count
//     the shard's recoveries (Founding). A leader of an earlier generation is never recorded in the
//     map, and stops serving once it sees the new map.
//
// Migrating the slots to a shard with a new ID would instead copy all data. Migrations and the
// nodes' configuration also refer to the existing ID.

// Regroup is a change that recovers a shard without a majority from one replica, or deletes a shard
// that has no replica left.
type Regroup struct {
	Group uint32 `json:"group"`
	// Map is the map version in which the shard was found to lack a majority. If the map has
	// changed since, the result is ErrChanged, and the caller must check again.
	Map  uint64 `json:"map"`
	Node string `json:"node,omitempty"` // the survivor; if "", the slots are reassigned without keys
	Life int    `json:"life,omitempty"` // the incarnation of the surviving replica
}

// foundingBits is the number of low bits of a term that count elections. The rest count recoveries.
const foundingBits = 32

// Founding returns the generation of a term: how many recoveries of its shard preceded it.
func Founding(term uint64) uint64 { return term >> foundingBits }

// Superseded reports whether a shard has been recovered or deleted since the given term.
func (m *Map) Superseded(group uint32, term uint64) bool {
	g := m.Groups[group]
	if g == nil {
		return group != 0 && group <= m.Last // The control group (0) is never recovered this way.
	}
	return Founding(term) < Founding(g.Term)
}

// GoesOnAs reports whether node is the survivor from which the shard was recovered, and returns the
// incarnation that takes over the data of its earlier replica.
func (g *Group) GoesOnAs(node string) (life int, ok bool) {
	life = g.Life(node)
	return life, life > 1 && slices.Contains(g.Members, node) && slices.Contains(g.Initial, ServerID(node, life))
}

func (m *Map) regroup(r *Regroup, level rules.Level) (*Map, error) {
	g, n := m.Groups[r.Group], m.Nodes[r.Node]
	switch {
	case g == nil:
		return nil, fmt.Errorf("no group %d", r.Group)
	case m.Version != r.Map:
		return nil, ErrChanged
	case r.Node == "":
		return m.dropLost(g, level)
	case n == nil:
		return nil, fmt.Errorf("no node %s", r.Node)
	}
	left := g.Life(n.ID) // the incarnation of the surviving replica
	if !slices.Contains(g.Members, n.ID) {
		left-- // The map has already removed it, but its files still exist.
	}
	if r.Life != left || left < 1 || left == maxIncarnation {
		return nil, fmt.Errorf("node %s doesn't have its replica number %d of group %d, or may have no other", n.ID, r.Life, g.ID)
	}
	next := m.Clone()
	next.Epoch++
	ng := next.Groups[g.ID]
	ng.Removed = append(ng.Removed, g.Members...)
	ng.Members, ng.Initial = []string{n.ID}, []string{ServerID(n.ID, left+1)}
	ng.Leader, ng.Term = "", (Founding(g.Term)+1)<<foundingBits
	if old := next.Nodes[g.Preferred]; old == nil || old.Failed {
		next.replacePreferred(ng)
	}
	return next, nil
}

// ErrChanged means that a change was based on an outdated version of the map.
var ErrChanged = errors.New("TRYAGAIN the cluster has changed meanwhile")

// replacePreferred gives a shard a new preferred primary, which becomes a master node. If it was a
// replica of the old one, they swap roles. It modifies m, which must be a copy that no reader has
// seen yet (unpublished).
func (m *Map) replacePreferred(g *Group) {
	by := m.Nodes[m.successor(g)]
	if by == nil {
		return
	}
	if old := m.Nodes[g.Preferred]; old != nil && by.Of == old.ID {
		old.Of = by.ID
	}
	g.Preferred, by.Of = by.ID, ""
}

// dropLost deletes a shard that has no replica left. Its slots go to another shard of its preferred
// primary, or of a successor if that node is unavailable. That shard is created if necessary. From
// rules.PromotesSuccessor on, its node also becomes a master.
func (m *Map) dropLost(g *Group, level rules.Level) (*Map, error) {
	next := m.Clone()
	next.Epoch++
	by := g.Preferred
	if n := m.Nodes[by]; n == nil || n.Failed || n.Leaving {
		by = next.successor(next.Groups[g.ID])
	}
	if by == "" || m.Nodes[by].Failed {
		return nil, errors.New("no other node could serve the slots")
	}
	ranges := m.RangesOf(g.ID)
	next.drop(g.ID)
	if len(ranges) > 0 {
		if level.Has(rules.PromotesSuccessor) {
			next.Nodes[by].Of = ""
		}
		to := next.ensureShard(by).ID
		next.set(ranges, to)
		if level.Has(rules.PromotesSuccessor) {
			next.markMoved(ranges, to)
		}
	}
	return next, nil
}

// markMoved removes slots that a shard now owns from the migrations to that shard, because no source
// is left to move them. m must be unpublished.
func (m *Map) markMoved(ranges []Range, to uint32) {
	for _, mv := range slices.Clone(m.Moves) { // end deletes from m.Moves.
		if mv.Ended != 0 || mv.To != to {
			continue
		}
		if mv.Slots = without(mv.Slots, ranges); len(mv.Slots) == 0 {
			m.end(mv, "completed", "")
		}
	}
}
