package slots

import "slices"

// Superseded is a cluster from which this one was recovered when most of its nodes were lost (node/offline). If they come back
// they hear from this cluster that they don't serve any more (node/internal/membership/replacement.go). Nodes of releases that don't know it drop it from
// their snapshots: then they don't hear it, as before.
type Superseded struct {
	Cluster string   `json:"cluster"`      // its ID
	At      []string `json:"at,omitempty"` // addresses for other nodes of its members, but of those at which nodes have joined this cluster since
}

// rememberedSuperseded is how many clusters a map remembers, the latest of those recovered from each other.
const rememberedSuperseded = 8

// SupersededBy returns what the map of a cluster that a survivor founds remembers: this one, and those before it.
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

// joinedAt notes that a node has joined at an address: nobody is called there any more. It changes m, which isn't published yet.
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
