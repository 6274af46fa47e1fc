package peer

import (
	"cmp"
	"slices"
	"time"
)

// Connection describes a connection with another node, for diagnostics.
type Connection struct {
	Node     string
	Incoming bool // the other node has dialled
	Since    time.Time
	Room     int // bytes allocated for the send buffers
	Queued   int // bytes waiting to be sent
}

// Established returns the connections with other nodes, sorted by node ID. For each node, outgoing
// connections come first.
func (m *Mux) Established() []Connection {
	out := m.outgoingConnections()
	m.mu.Lock()
	in := make([]*incoming, 0, len(m.incoming))
	for c := range m.incoming {
		in = append(in, c)
	}
	m.mu.Unlock()
	var all []Connection
	for _, c := range out {
		all = append(all, c.describe(c.node, false))
	}
	for _, c := range in {
		all = append(all, c.describe(c.node, true))
	}
	slices.SortFunc(all, func(a, b Connection) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), map[bool]int{true: 1}[a.Incoming]-map[bool]int{true: 1}[b.Incoming], a.Since.Compare(b.Since))
	})
	return all
}

func (o *outbox) describe(node string, incoming bool) Connection {
	o.mu.Lock()
	defer o.mu.Unlock()
	room := cap(o.small) + cap(o.spare)
	for _, f := range o.bulk {
		room += f.size
	}
	return Connection{Node: node, Incoming: incoming, Since: o.since, Room: room, Queued: o.queued}
}
