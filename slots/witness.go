package slots

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/rules"
)

// This file records in the slot map which nodes are witnesses (quorate-witness). A witness votes
// and stores the Raft log, but keeps no data in memory. It gives two data nodes the third vote that
// they need for a failover.

// Witnessing is a change that turns a data node into a witness, or back if On is false.
type Witnessing struct {
	Node string `json:"node"`
	On   bool   `json:"on,omitempty"`
}

// Sentinel reports whether a node is a witness inside a Sentinel process, which accepts no data
// commands.
func (n *Node) Sentinel() bool { return n.Witness && !n.Serves }

// TakesWitness returns an error if the feature level or the number of shards prevents a data node
// from becoming a witness.
func (m *Map) TakesWitness() error {
	if now := rules.OrFirst(m.Level); !now.Has(rules.ServingWitness) {
		return &rules.NeededError{What: "quorate-witness", Level: rules.ServingWitness, Now: now}
	}
	if len(m.Groups) != 1 {
		return errors.New("a witness votes in one shard, and there are several")
	}
	return nil
}

// witness applies a Witnessing change. At least two data nodes must remain, so that failover is
// still possible.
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
