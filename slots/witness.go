package slots

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/rules"
)

// Witnessing says that a server becomes a witness, or has its data in memory again.
type Witnessing struct {
	Node string `json:"node"`
	On   bool   `json:"on,omitempty"`
}

// Sentinel reports whether a node is the witness of a Sentinel's process, which has no clients of the server.
func (n *Node) Sentinel() bool { return n.Witness && !n.Serves }

// TakesWitness returns why no server among the nodes can be a witness, nil if one can.
func (m *Map) TakesWitness() error {
	if now := rules.OrFirst(m.Level); !now.Has(rules.ServingWitness) {
		return &rules.NeededError{What: "quorate-witness", Level: rules.ServingWitness, Now: now}
	}
	if len(m.Groups) != 1 {
		return errors.New("a witness votes in one shard, and there are several")
	}
	return nil
}

// witness returns the map after a change of a server's role. Two others keep their data in memory, so that one can take over.
func (m *Map) witness(w *Witnessing) (*Map, error) {
	n := m.Nodes[w.Node]
	switch {
	case n == nil || n.Sentinel():
		return nil, fmt.Errorf("no server %s", w.Node)
	case n.Witness == w.On:
		return nil, nil
	case !w.On:
	case m.TakesWitness() != nil:
		return nil, m.TakesWitness()
	case m.DataNodes(n.ID) < 2:
		return nil, errors.New("a witness needs two other nodes that have the data in memory")
	}
	next := m.Clone()
	next.Epoch++
	next.Nodes[n.ID].Witness, next.Nodes[n.ID].Serves = w.On, w.On
	return next, nil
}
