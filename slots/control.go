package slots

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/rules"
)

// Change is an entry of the control group's log: one JSON object. Exactly one
// of the members behind the first is set, if nothing else is said of it.
type Change struct {
	Version rules.Level `json:"v"` // the feature level by which it is applied

	// Term is that of the operator who has caused the change, 0 if he said none; from rules.OperatorTerm on. It can be all there is.
	Term uint64 `json:"operator-term,omitempty"`

	Found   *Image   `json:"found,omitempty"`   // the first map, once
	Join    *Node    `json:"join,omitempty"`    // a new node, which may take the place of a lost one
	Leader  *Leader  `json:"leader,omitempty"`  // a group has a new leader
	Failed  *Failed  `json:"failed,omitempty"`  // a node went away or came back
	Members *Members `json:"members,omitempty"` // a group is to have these replicas
	Users   *Users   `json:"users,omitempty"`   // the next revision of the users of ACL

	Level rules.Level `json:"level,omitempty"` // the cluster's feature level from now on
	// GroupMemory, beside Level, has maxmemory stay the limit of each group; from rules.NodeMemory on.
	GroupMemory bool `json:"group-memory,omitempty"`

	Address  *Node     `json:"address,omitempty"`  // a node has another address; from rules.NodeAddresses on
	Settings *Settings `json:"settings,omitempty"` // directives that hold on all nodes; from rules.ClusterSettings on

	// From rules.MovesSlots on.
	Slots   []Range  `json:"slots,omitempty"`    // that Join brings with it, or Assign gives to a node
	Assign  string   `json:"assign,omitempty"`   // the node that gets slots which nobody serves
	Shift   *Shift   `json:"shift,omitempty"`    // slots change their group
	Guard   uint32   `json:"guard,omitempty"`    // shifts from this group that are under way don't count any more
	Move    *Move    `json:"move,omitempty"`     // slots are to change their group, or a move is to go on otherwise
	EndMove *EndMove `json:"end-move,omitempty"` // a move ends before its time
	Follow  *Follow  `json:"follow,omitempty"`   // a node is to be another's replica, or none
	Leave   *Leave   `json:"leave,omitempty"`    // a node gives up its replicas, or stays after all
	Remove  string   `json:"remove,omitempty"`   // a node that has left is removed

	Regroup *Regroup `json:"regroup,omitempty"` // a group without a majority goes on from what is left; from rules.RecoversGroups on

	// From rules.Shards on.
	Shards   *Shards `json:"shards,omitempty"`   // a server in plain mode is to have so many groups
	Dissolve uint32  `json:"dissolve,omitempty"` // a group of such a server that serves no slots ends
	Swap     *Swap   `json:"swap,omitempty"`     // all groups are to exchange two databases
	Swapped  uint64  `json:"swapped,omitempty"`  // and all have, by its number

	// From rules.PlacesLeaders on.
	Placement Placement `json:"placement,omitempty"` // where the groups' leaders are to be
	Home      string    `json:"home,omitempty"`      // a node gets a group without slots: see Homeless

	Witness *Witnessing `json:"witness,omitempty"` // from rules.ServingWitness on
}

// Leader says that a node leads a group since a term.
type Leader struct {
	Group uint32 `json:"group"`
	Node  string `json:"node"`
	Term  uint64 `json:"term"`
}

// Failed says whether a node can be reached.
type Failed struct {
	Node   string `json:"node"`
	Failed bool   `json:"failed"`
}

// Members says which nodes are to hold replicas of a group.
type Members struct {
	Group uint32   `json:"group"`
	Nodes []string `json:"nodes"`

	Preferred string `json:"preferred,omitempty"` // who is to lead from now on, "" as before; from rules.MovesSlots on
}

// Image is a Map as it stands in snapshots and entries.
type Image struct {
	Cluster string            `json:"cluster"`
	Version uint64            `json:"version"`
	Epoch   uint64            `json:"epoch"`
	Nodes   []*Node           `json:"nodes"`
	Groups  []*Group          `json:"groups"`
	Slots   []Assignment      `json:"slots"`
	Founded map[string]string `json:"founded"`
	Users   Users             `json:"users"`
	Level   rules.Level       `json:"level,omitempty"` // 0: the first

	Settings *Settings `json:"settings,omitempty"` // nil before the first change

	Claimed bool     `json:"claimed,omitempty"`
	Moves   []*Move  `json:"moves,omitempty"`
	Last    uint32   `json:"last,omitempty"`
	Gone    []string `json:"gone,omitempty"`

	Supersedes []Superseded `json:"supersedes,omitempty"` // earlier releases ignore it

	GroupMemory bool `json:"group-memory,omitempty"` // from rules.NodeMemory on

	Swap *Swap `json:"swap,omitempty"` // from rules.Shards on

	OperatorTerm uint64 `json:"operator-term,omitempty"` // from rules.OperatorTerm on

	Placement Placement `json:"placement,omitempty"` // from rules.PlacesLeaders on
}

// Assignment gives a range of slots to a group.
type Assignment struct {
	First int    `json:"first"`
	Last  int    `json:"last"`
	Group uint32 `json:"group"`
}

// Image returns the map in its stored form, sorted.
func (m *Map) Image() *Image {
	im := &Image{Cluster: m.Cluster, Version: m.Version, Epoch: m.Epoch, Founded: m.Founded, Users: m.Users, Level: m.Level, Settings: m.Settings,
		Claimed: m.Claimed, Moves: m.Moves, Last: m.Last, Gone: m.Gone, Supersedes: m.Supersedes, GroupMemory: m.GroupMemory, Swap: m.Swap,
		OperatorTerm: m.OperatorTerm, Placement: m.Placement}
	for _, id := range m.NodeIDs() {
		im.Nodes = append(im.Nodes, m.Nodes[id])
	}
	for _, id := range m.GroupIDs() {
		im.Groups = append(im.Groups, m.Groups[id])
		for _, r := range m.RangesOf(id) {
			im.Slots = append(im.Slots, Assignment{r.First, r.Last, id})
		}
	}
	return im
}

// Map returns the map of an image, or an error if it makes no sense.
func (im *Image) Map() (*Map, error) {
	if err := rules.Check("the slot map", im.Level); err != nil {
		return nil, err
	}
	if slices.Contains(im.Nodes, nil) || slices.Contains(im.Groups, nil) || slices.Contains(im.Moves, nil) {
		return nil, errors.New("the slot map has an invalid node, shard or move")
	}
	m := NewMap()
	m.Claimed, m.Moves, m.Last, m.Gone, m.Supersedes = im.Claimed, im.Moves, im.Last, im.Gone, im.Supersedes
	m.Cluster, m.Version, m.Epoch, m.Users, m.Level, m.Settings = im.Cluster, im.Version, im.Epoch, im.Users, im.Level, im.Settings
	m.GroupMemory, m.Swap, m.OperatorTerm, m.Placement = im.GroupMemory, im.Swap, im.OperatorTerm, im.Placement
	for _, n := range im.Nodes {
		m.Nodes[n.ID] = n
	}
	for _, g := range im.Groups {
		m.Groups[g.ID] = g
	}
	for id, a := range im.Founded {
		m.Founded[id] = a
	}
	for _, a := range im.Slots {
		if a.First < 0 || a.Last >= len(m.Slots) || a.First > a.Last || m.Groups[a.Group] == nil {
			return nil, fmt.Errorf("invalid slots %d-%d of shard %d", a.First, a.Last, a.Group)
		}
		for s := a.First; s <= a.Last; s++ {
			m.Slots[s] = a.Group
		}
	}
	return m, nil
}

// Control is the state machine of the control group. Map may be called from
// anywhere; the other methods belong to Raft.
type Control struct {
	current atomic.Pointer[Map]
	changed func(*Map)
	fatal   func(error)
}

// NewControl returns the machine of a cluster that isn't formed. changed (may
// be nil) is called after each change, on Raft's goroutine: it must not block.
// fatal is called for an entry this version doesn't understand.
func NewControl(changed func(*Map), fatal func(error)) *Control {
	c := &Control{changed: changed, fatal: fatal}
	c.current.Store(NewMap())
	return c
}

// Map returns the newest committed map this node knows.
func (c *Control) Map() *Map { return c.current.Load() }

// Reset forgets the cluster, for a node that leaves it and joins another. Its Raft group must be closed.
func (c *Control) Reset() { c.publish(NewMap()) }

func (c *Control) publish(m *Map) {
	c.current.Store(m)
	if c.changed != nil {
		c.changed(m)
	}
}

// Apply implements raft.FSM. The answer is the map's epoch from then on, or an error that says why the
// change was not made.
func (c *Control) Apply(l *raft.Log) any {
	var ch Change
	err := json.Unmarshal(l.Data, &ch)
	if err == nil {
		err = rules.Check("it", ch.Version)
	}
	if err != nil || ch.Version < rules.First {
		c.fatal(fmt.Errorf("this release cannot decode control entry %d: %.80q: %w", l.Index, l.Data, err))
		return nil
	}
	next, err := c.Map().With(&ch)
	if err != nil {
		return err
	}
	if next != nil {
		c.publish(next)
	}
	return c.Map().Epoch
}

// With returns the map after a change, nil if the change changes nothing, or an
// error if it can't be made. It is a pure function.
func (m *Map) With(ch *Change) (*Map, error) {
	if err := m.checkTerm(ch.Term); err != nil {
		return nil, err
	}
	next, err := m.with(ch)
	if err != nil {
		return nil, err
	}
	return m.noteTerm(next, ch.Term), nil
}

func (m *Map) with(ch *Change) (*Map, error) {
	switch {
	case ch.Found != nil:
		if m.Cluster != "" {
			return nil, nil // repeated by a leader that had not seen the first
		}
		return ch.Found.Map()
	case m.Cluster == "":
		return nil, errors.New("the cluster is not formed yet")
	case ch.Join != nil && max(ch.Version, m.Level).Has(rules.NodeAddresses): // who writes it may not know the newest level yet
		return m.enter(ch.Join, ch.Slots, max(ch.Version, m.Level))
	case ch.Join != nil:
		return m.join(ch.Join)
	case ch.Leader != nil:
		return m.lead(ch.Leader)
	case ch.Failed != nil:
		n := m.Nodes[ch.Failed.Node]
		if n == nil || n.Failed == ch.Failed.Failed {
			return nil, nil
		}
		next := m.Clone()
		next.Nodes[n.ID].Failed = ch.Failed.Failed
		return next, nil
	case ch.Level > 0:
		if ch.Level <= rules.OrFirst(m.Level) {
			return nil, nil
		}
		next := m.Clone()
		next.Level, next.GroupMemory = ch.Level, m.GroupMemory || ch.GroupMemory
		return next, nil
	case ch.Users != nil:
		return m.users(ch.Users)
	case ch.Address != nil:
		return m.address(ch.Address)
	case ch.Witness != nil:
		return m.witness(ch.Witness)
	case ch.Settings != nil:
		return m.settings(ch.Settings)
	case ch.Members != nil:
		g := m.Groups[ch.Members.Group]
		if g == nil {
			return nil, fmt.Errorf("no group %d", ch.Members.Group)
		}
		for _, id := range ch.Members.Nodes {
			if m.Nodes[id] == nil {
				return nil, fmt.Errorf("no node %s", id)
			}
		}
		return m.members(g, ch.Members, ch.Version)
	}
	return m.withSlots(ch)
}

// withSlots is with for what moves slots and nodes.
func (m *Map) withSlots(ch *Change) (*Map, error) {
	switch {
	case ch.Assign != "":
		return m.assign(ch.Assign, ch.Slots)
	case ch.Shift != nil:
		return m.shift(ch.Shift)
	case ch.Guard != 0:
		if m.Groups[ch.Guard] == nil {
			return nil, fmt.Errorf("no group %d", ch.Guard)
		}
		next := m.Clone()
		next.Epoch++
		next.Groups[ch.Guard].Guard++
		return next, nil
	case ch.Move != nil:
		return m.move(ch.Move)
	case ch.EndMove != nil:
		return m.endMove(ch.EndMove)
	case ch.Follow != nil:
		return m.follow(ch.Follow)
	case ch.Leave != nil:
		return m.leave(ch.Leave)
	case ch.Remove != "":
		return m.remove(ch.Remove)
	case ch.Regroup != nil:
		return m.regroup(ch.Regroup, ch.Version)
	case ch.Shards != nil:
		return m.shard(ch.Shards, ch.Version)
	case ch.Dissolve != 0:
		return m.dissolve(ch.Dissolve)
	case ch.Swap != nil:
		return m.beginSwap(ch.Swap)
	case ch.Swapped != 0:
		return m.endSwap(ch.Swapped)
	case ch.Placement != "":
		return ch.Placement.place(m)
	case ch.Home != "":
		return addHome(m, ch.Home)
	}
	if ch.Term != 0 {
		return nil, nil // the operator has only said his term
	}
	return nil, errors.New("an empty change")
}

// members gives a group other members. A node that is none any more deletes its replica and what that has promised: if it comes
// back it is another member, from rules.ReplicaLives on.
func (m *Map) members(g *Group, ch *Members, level rules.Level) (*Map, error) {
	for _, id := range ch.Nodes {
		if slices.Contains(g.Removed, id) && !slices.Contains(g.Members, id) && !(level.Has(rules.ReplicaLives) && g.mayReturn(id)) {
			return nil, fmt.Errorf("node %s has discarded its replica of shard %d and cannot get it back", id, g.ID)
		}
	}
	next := m.Clone()
	ng := next.Groups[g.ID]
	ng.Members = slices.Clone(ch.Nodes)
	for _, id := range g.Members {
		if !slices.Contains(ch.Nodes, id) {
			ng.Removed = append(ng.Removed, id)
		}
	}
	if n := next.Nodes[ch.Preferred]; n != nil {
		old := next.Nodes[g.Preferred]
		ng.Preferred = n.ID
		if n.Of == g.Preferred && old != nil { // as when Redis's replica takes over
			old.Of = n.ID
		}
		n.Of = ""
	}
	return next, nil
}

// join adds a node as it was before rules.NodeAddresses: one of another ID at the same address is gone, for
// its address is taken, and the new one takes its place in every group.
func (m *Map) join(n *Node) (*Map, error) {
	if m.Nodes[n.ID] != nil {
		return nil, nil
	}
	next := m.Clone()
	next.Epoch++
	next.Nodes[n.ID] = &Node{ID: n.ID, Host: n.Host, Port: n.Port, PeerPort: n.PeerPort, Failed: n.Failed} // builds of that time know no more
	for _, id := range m.NodeIDs() {
		old := m.Nodes[id]
		if old.Addr() == n.Addr() || old.PeerAddr() == n.PeerAddr() {
			next.replace(old.ID, n.ID)
		}
	}
	return next, nil
}

// replace gives a node the place of another in every group. It changes m, which isn't published yet.
func (m *Map) replace(old, id string) {
	delete(m.Nodes, old)
	for _, gid := range m.GroupIDs() {
		g := m.Groups[gid]
		for i, member := range g.Members {
			if member == old {
				g.Members[i] = id
			}
		}
		if g.Preferred == old {
			g.Preferred = id
		}
		if g.Leader == old {
			g.Leader = ""
		}
	}
}

func (m *Map) lead(l *Leader) (*Map, error) {
	g := m.Groups[l.Group]
	if g == nil || m.Nodes[l.Node] == nil {
		return nil, fmt.Errorf("no group %d or no node %s", l.Group, l.Node)
	}
	if l.Term < g.Term || l.Term == g.Term && g.Leader == l.Node {
		return nil, nil // news from the past, or none
	}
	// No Clone: in a large cluster this is the change that comes most often, and at every node. What is published never changes, and can be shared.
	next, led := *m, *g
	next.Version++
	next.Epoch++
	led.Leader, led.Term = l.Node, l.Term
	next.Groups = maps.Clone(m.Groups)
	next.Groups[g.ID] = &led
	return &next, nil
}

// Snapshot implements raft.FSM.
func (c *Control) Snapshot() (raft.FSMSnapshot, error) { return &controlSnapshot{c.Map()}, nil }

// Restore implements raft.FSM.
func (c *Control) Restore(rc io.ReadCloser) error {
	var im Image
	text, err := io.ReadAll(rc) // to its end, where the checksum is compared
	if err == nil {
		err = json.Unmarshal(text, &im)
	}
	if err = errors.Join(err, rc.Close()); err != nil {
		return fmt.Errorf("restore the slot map: %w", err)
	}
	m, err := im.Map()
	if err != nil {
		return fmt.Errorf("restore the slot map: %w", err)
	}
	c.publish(m)
	return nil
}

type controlSnapshot struct{ m *Map }

func (s *controlSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s.m.Image()); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (s *controlSnapshot) Release() {}
