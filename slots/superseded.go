package slots

import "slices"

// Superseded describes a cluster that lost most of its nodes, and from which this one was recovered
// (node/offline). If those nodes return, this cluster tells them to stop serving
// (node/internal/membership/replacement.go). Older releases drop this record from their snapshots,
// and send no such notice.
type Superseded struct {
	Cluster string   `json:"cluster"`      // its ID
	At      []string `json:"at,omitempty"` // its members' peer addresses, unless reused by this cluster
}

// rememberedSuperseded limits Map.Supersedes to the most recent clusters.
const rememberedSuperseded = 8

// SupersededBy returns Map.Supersedes for a cluster that is recovered from the node survivor. It
// lists m's predecessors and m's own cluster.
func (m *Map) SupersededBy(survivor string) []Superseded {
	s := Superseded{Cluster: m.Cluster}
	for _, id := range m.NodeIDs() {
		if id != survivor {
			s.At = append(s.At, m.Nodes[id].PeerAddr())
		}
	}
	all := append(slices.Clone(m.Supersedes), s)
	return all[max(0, len(all)-rememberedSuperseded):]
}

// joinedAt removes the address of a newly joined node from m.Supersedes, so that it is no longer
// probed. It modifies m, which must be a copy that no reader has seen yet (unpublished).
func (m *Map) joinedAt(addr string) {
	if !slices.ContainsFunc(m.Supersedes, func(s Superseded) bool { return slices.Contains(s.At, addr) }) {
		return
	}
	m.Supersedes = slices.Clone(m.Supersedes)
	for i := range m.Supersedes {
		s := &m.Supersedes[i]
		s.At = slices.DeleteFunc(slices.Clone(s.At), func(at string) bool { return at == addr })
	}
}
