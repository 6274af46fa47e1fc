package slots

import "slices"

// Covered reports whether every slot belongs to a shard with a majority of its members up. A shard
// that is electing a leader counts as available.
func (m *Map) Covered() bool {
	lost := map[uint32]bool{0: true} // Unassigned slots have the shard ID 0.
	for id, g := range m.Groups {
		down := 0
		for _, node := range g.Members {
			if n := m.Nodes[node]; n == nil || n.Failed {
				down++
			}
		}
		lost[id] = 2*down >= len(g.Members)
	}
	return !slices.ContainsFunc(m.Slots[:], func(group uint32) bool { return lost[group] })
}
