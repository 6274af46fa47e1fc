package placement

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// This file supplies the replication offsets that commands such as CLUSTER SHARDS report, which are
// Raft log indexes, and the connections that CLUSTER LINKS lists.

// positionsWithin is the timeout of position requests.
const positionsWithin = 100 * time.Millisecond

// Position identifies a replica.
type Position struct {
	Node  string
	Group uint32
}

// Positions returns the applied index of each replica. It omits replicas whose node does not
// respond or has not created them yet.
func (st *Status) Positions(m *slots.Map, of []Position) map[Position]uint64 {
	type answer struct {
		of Position
		at uint64
		ok bool
	}
	answers, found := make(chan answer, len(of)), map[Position]uint64{}
	asked := 0
	for _, p := range of {
		to := m.Nodes[p.Node]
		switch {
		case p.Node == st.n.ID():
			if r := st.n.Replica(p.Group); r != nil {
				found[p] = r.Status().Applied
			}
			continue
		case to == nil || to.Failed:
			continue
		}
		asked++
		number := p.Group
		if g := m.Groups[p.Group]; g != nil {
			number = slots.GroupNumber(p.Group, g.Life(p.Node))
		}
		st.n.Mux.Go(p.Node, to.PeerAddr(), core.SvcStatus, binary.BigEndian.AppendUint32(nil, number), positionsWithin, func(b []byte, err error) {
			if err != nil || len(b) != 24 {
				answers <- answer{}
				return
			}
			answers <- answer{p, binary.BigEndian.Uint64(b[16:]), true}
		})
	}
	for range asked {
		if a := <-answers; a.ok {
			found[a.of] = a.at
		}
	}
	return found
}

// Links returns the connections with other members.
func (st *Status) Links() []peer.Connection {
	m := st.n.Map()
	var all []peer.Connection
	for _, c := range st.n.Mux.Established() {
		if c.Node != st.n.ID() && m.Nodes[c.Node] != nil {
			all = append(all, c)
		}
	}
	return all
}
