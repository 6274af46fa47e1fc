// Package slots holds the slot map: which shard serves each hash slot, which nodes host its
// replicas, and which of them is its primary. The code calls a shard a [Group].
//
// The [Map] is the state of the control group, together with the ACL users and cluster-wide
// settings. [Control] is that group's state machine, and each of its log entries is a [Change].
// Routing and the CLUSTER commands on all nodes thus answer from the same committed history. A
// published Map is immutable, so readers need no lock.
//
// No slot ever has two owners. A shard serves a slot only while its own log says so, and seals the
// slot before the map assigns it to another shard (see shift.go). The package also computes where
// replicas and primaries belong; the nodes carry out the moves.
package slots

import (
	"fmt"
	"net"
	"slices"
	"sort"
	"strconv"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Node is a process of the cluster.
type Node struct {
	ID       string `json:"id"` // 40 hexadecimal digits, drawn at its first start, never used again
	Host     string `json:"host"`
	Port     int    `json:"port"`
	PeerPort int    `json:"peer-port"`
	Failed   bool   `json:"failed,omitempty"` // unreachable for the control group's leader

	// From rules.NodeAddresses on.
	Hostname string `json:"hostname,omitempty"` // cluster-announce-hostname
	TLSPort  int    `json:"tls-port,omitempty"` // for clients with TLS; 0: none
	// Replica is set of a node that came by REPLICAOF: its clients may not write through it, as in Redis.
	Replica bool `json:"replica,omitempty"`
	// Witness is set of a node that votes in plain mode without serving data: it has the log, and the newest snapshot as a file.
	Witness bool `json:"witness,omitempty"`
	// Serves is set of a witness that is a server, whose clients' commands others run; from rules.ServingWitness on.
	Serves bool `json:"serves,omitempty"`

	// From rules.MovesSlots on.
	Of        string `json:"of,omitempty"`      // the node of which this one was made a replica (CLUSTER REPLICATE)
	Leaving   bool   `json:"leaving,omitempty"` // it gives up its replicas, and is removed once it has none
	Stays     bool   `json:"stays,omitempty"`   // Leaving, but it isn't removed
	Drained   bool   `json:"drained,omitempty"` // Stays, and it has no replica any more
	Successor string `json:"heir,omitempty"`    // the node that is to have the replicas of one that is leaving; "": any
	Zone      string `json:"zone,omitempty"`    // availability-zone
}

// Keep has a node as it presents itself take over what only the map says of it.
func (n *Node) Keep(known *Node) {
	n.Failed, n.Of, n.Leaving, n.Stays, n.Drained, n.Successor = known.Failed, known.Of, known.Leaving, known.Stays, known.Drained, known.Successor
}

// Addr returns the address for clients.
func (n *Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }

// PeerAddr returns the address for other nodes.
func (n *Node) PeerAddr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.PeerPort)) }

// Group is a Raft group that serves hash slots: what Redis calls a shard.
type Group struct {
	ID        uint32   `json:"id"`               // from 1; 0 is the control group
	Members   []string `json:"members"`          // nodes that are to hold a replica
	Initial   []string `json:"initial"`          // the members it was founded with, who bootstrap it
	Removed   []string `json:"former,omitempty"` // nodes that have given up a replica, once for each: see Life
	Preferred string   `json:"preferred"`        // node that leads when it can
	Leader    string   `json:"leader"`           // node that leads, "" while unknown
	Term      uint64   `json:"term"`             // of that leader
	Guard     uint64   `json:"guard,omitempty"`  // counts the times that shifts under way were called off: see Shift
}

// Map is one state of the cluster. A published Map never changes.
type Map struct {
	Cluster string                 // ID of the cluster, 40 hexadecimal digits; "" before it is formed
	Version uint64                 // counts all changes
	Epoch   uint64                 // counts the changes of slots and leaders
	Nodes   map[string]*Node       // by ID
	Groups  map[uint32]*Group      // by ID
	Slots   [hashslot.Count]uint32 // group that serves the slot, 0 for none
	Founded map[string]string      // peer addresses of the founding nodes by ID, for bootstrapping groups
	Users   Users                  // of ACL
	Level   rules.Level            // feature level; 0: the first

	Settings *Settings // directives that hold on all nodes; nil before the first change. It never changes

	Claimed bool     // somebody has said which node serves which slots; else one has them all by default
	Moves   []*Move  // slots on their way to other groups, oldest first, and the last ones that have ended
	Last    uint32   // the highest number that a group has had, if some are gone
	Gone    []string // nodes that were removed, latest last

	Supersedes []Superseded // clusters from which this one was recovered, latest last. It never changes

	// GroupMemory says that maxmemory has the meaning that it had before rules.NodeMemory: it is the limit of each group and
	// not that of a node's data. So it stays in a cluster that was set up with it, until somebody sets maxmemory anew.
	GroupMemory bool

	Swap *Swap // the last SWAPDB of a server with several groups; nil before the first. It never changes

	Placement Placement // of the groups' leaders

	OperatorTerm uint64 // the highest that an operator has said; 0: none. See operator_term.go

	still bool // for Place: the first group stays where it is. No map that is published has it
}

// LimitsNodes reports whether maxmemory limits the data that a node holds, and not those of each group.
func (m *Map) LimitsNodes() bool {
	return rules.OrFirst(m.Level).Has(rules.NodeMemory) && !m.GroupMemory
}

// NewMap returns the map of a cluster that isn't formed.
func NewMap() *Map {
	return &Map{Nodes: map[string]*Node{}, Groups: map[uint32]*Group{}, Founded: map[string]string{}}
}

// Clone returns a copy of the next version, which shares nothing with m.
func (m *Map) Clone() *Map {
	c := *m
	c.Version++
	c.Nodes, c.Groups, c.Founded = make(map[string]*Node, len(m.Nodes)), make(map[uint32]*Group, len(m.Groups)), make(map[string]string, len(m.Founded))
	for id, n := range m.Nodes {
		copied := *n
		c.Nodes[id] = &copied
	}
	for id, g := range m.Groups {
		copied := *g
		copied.Members, copied.Initial, copied.Removed = slices.Clone(g.Members), slices.Clone(g.Initial), slices.Clone(g.Removed)
		c.Groups[id] = &copied
	}
	for id, a := range m.Founded {
		c.Founded[id] = a
	}
	c.Moves, c.Gone = nil, slices.Clone(m.Gone)
	for _, mv := range m.Moves {
		copied := *mv
		copied.Slots = slices.Clone(mv.Slots)
		c.Moves = append(c.Moves, &copied)
	}
	return &c
}

// Serving returns the group that serves a slot, or nil.
func (m *Map) Serving(slot int) *Group { return m.Groups[m.Slots[slot]] }

// LeaderOf returns the node that leads a group, or nil.
func (m *Map) LeaderOf(g *Group) *Node {
	if g == nil {
		return nil
	}
	return m.Nodes[g.Leader]
}

// NodeIDs returns the IDs of all nodes, sorted.
func (m *Map) NodeIDs() []string {
	ids := make([]string, 0, len(m.Nodes))
	for id := range m.Nodes {
		ids = append(ids, id)
	}
	sort.Strings(ids)
	return ids
}

// GroupIDs returns the IDs of all groups, sorted.
func (m *Map) GroupIDs() []uint32 {
	ids := make([]uint32, 0, len(m.Groups))
	for id := range m.Groups {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Range is a run of slots, first and last included.
type Range struct {
	First int `json:"first"`
	Last  int `json:"last"`
}

// Len returns the number of slots in the range.
func (r Range) Len() int { return r.Last - r.First + 1 }

// String returns "first-last", or one number for one slot.
func (r Range) String() string {
	if r.First == r.Last {
		return strconv.Itoa(r.First)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// ByLeader returns the slots that each node serves as leader of their groups,
// as maximal ranges in order.
func (m *Map) ByLeader() map[string][]Range {
	return m.By(func(g *Group) string {
		if n := m.LeaderOf(g); n != nil {
			return n.ID
		}
		return ""
	})
}

// By returns the slots of each owner, as maximal ranges in order. owner says whose a group's are, "" for nobody's; it is asked once for each run of them.
func (m *Map) By(owner func(*Group) string) map[string][]Range {
	out := map[string][]Range{}
	m.runs(func(group uint32, r Range) {
		if g := m.Groups[group]; g != nil {
			if id := owner(g); id != "" {
				if n := len(out[id]); n > 0 && out[id][n-1].Last == r.First-1 {
					out[id][n-1].Last = r.Last
				} else {
					out[id] = append(out[id], r)
				}
			}
		}
	})
	return out
}

// RangesOf returns the slots of a group.
func (m *Map) RangesOf(group uint32) []Range {
	var out []Range
	m.runs(func(its uint32, r Range) {
		if its == group {
			out = append(out, r)
		}
	})
	return out
}

// runs calls visit for each maximal run of slots that share a group, or have none.
func (m *Map) runs(visit func(group uint32, r Range)) {
	for i := 0; i < hashslot.Count; {
		group, first := m.Slots[i], i
		for i++; i < hashslot.Count && m.Slots[i] == group; i++ {
		}
		visit(group, Range{first, i - 1})
	}
}

// Assigned returns how many slots are assigned to a group and how many of them
// are served by a leader whose node is up.
func (m *Map) Assigned() (assigned, served int) {
	for slot := range m.Slots {
		g := m.Serving(slot)
		if g == nil {
			continue
		}
		assigned++
		if n := m.LeaderOf(g); n != nil && !n.Failed {
			served++
		}
	}
	return assigned, served
}
