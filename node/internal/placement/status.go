package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Status says how the cluster is, for operators.
type Status struct {
	n         core.MapWriter
	health    statusHealth
	moves     statusMoves
	placement statusPlacement
	files     statusFiles
}

// The methods of other parts that Status calls.
type (
	statusHealth interface {
		answers(m *slots.Map, id string) bool
		DiskFull(id string) bool
		quorumLostSince(group uint32) time.Time
	}
	statusMoves interface {
		Moving(ctx context.Context) map[string]migration.MoveProgress
	}
	statusPlacement interface{ Redundancy() Redundancy }
	statusFiles     interface {
		RemoteShards(m *slots.Map, here []*store.Group) []uint32
	}
)

// NewStatus returns the Status of a node.
func NewStatus(n core.MapWriter, health statusHealth, moves statusMoves,
	placement statusPlacement, files statusFiles) Status {
	return Status{n: n, health: health, moves: moves, placement: placement, files: files}
}

// RegisterServices registers this part's handlers on the peer port.
func (st *Status) RegisterServices() {
	st.n.Mux.Handle(core.SvcGroupStates, st.serveGroupStates)
}

// State is the whole cluster as an operator wants to see it: CLUSTER STATE. Its JSON is for programs, too: members are added, and
// never renamed. The slot map knows most of it; how far replicas are, and how much a group has, only its leader does, and is asked.
type State struct {
	Cluster string `json:"cluster"` // its ID, 40 hexadecimal digits
	Mode    string `json:"mode"`    // cluster or plain
	Version uint64 `json:"version"` // of the slot map; it counts all changes
	// Confirmed is yes if a majority of the cluster has just said that there is no newer map, and no if none has: a node that has started a
	// moment ago may know an old one. Releases before 0.6.0 don't say it.
	Confirmed string `json:"confirmed,omitempty"`
	Complete  string `json:"complete"`
	// Reason says why the cluster can't do without a node, or why that isn't known. "" if it can.
	Reason       string       `json:"reason"`
	FeatureLevel int          `json:"feature_level"`
	Placement    string       `json:"placement"` // of the groups' leaders: dense or sparse; "" if nobody has chosen, which is sparse
	SlotsServed  int          `json:"slots_served"`
	Nodes        []NodeState  `json:"nodes"`  // by ID
	Groups       []GroupState `json:"groups"` // by number; 0 holds the slot map
	Moves        []*MoveState `json:"moves"`  // oldest first, the last ones that have ended included
}

// NodeState is a node of State.
type NodeState struct {
	ID        string `json:"id"`
	Address   string `json:"address"`  // for clients
	TLSPort   int    `json:"tls_port"` // for clients with TLS; 0: none
	PeerPort  int    `json:"peer_port"`
	Hostname  string `json:"hostname"`
	Zone      string `json:"zone"`
	Up        bool   `json:"up"`         // it can be reached
	Role      string `json:"role"`       // master, replica or witness
	ReplicaOf string `json:"replica_of"` // ID of its master
	// State is member, or of one that gives up its replicas: draining, drained (it has none and stays) or leaving.
	State  string `json:"state"`
	Slots  int    `json:"slots"`  // that it is the master of when it is up
	Groups int    `json:"groups"` // of which it is to have a replica, without that of the slot map
	Full   bool   `json:"full"`   // its disk has no room for writes
}

// GroupState is a group of State.
type GroupState struct {
	ID        uint32        `json:"id"`
	Slots     []slots.Range `json:"slots"`
	Preferred string        `json:"preferred"` // ID of the node that leads if it can
	Leader    string        `json:"leader"`    // ID of the node that says so itself; "" if none does
	Keys      int64         `json:"keys"`
	Bytes     int64         `json:"bytes"` // of memory
	Members   []MemberState `json:"members"`
	// NoMajorityMs is the Unix time since when the node that was asked has reached too few of the voters: nothing of the group is
	// served. 0: there is a majority.
	NoMajorityMs int64 `json:"no_majority_since_ms"`
}

// led reports whether the group has a leader that reaches most voters. One that has lost them says for a while that it leads.
func (g *GroupState) led() bool {
	voters, up := 0, 0
	for _, m := range g.Members {
		if m.Voter {
			voters++
			if m.Up {
				up++
			}
		}
	}
	return g.Leader != "" && 2*up > voters
}

// MemberState is a replica of a group.
type MemberState struct {
	Node   string `json:"node"` // ID
	Voter  bool   `json:"voter"`
	Up     bool   `json:"up"`     // it answers the leader
	Behind uint64 `json:"behind"` // entries of the log that it hasn't applied; 0 if it isn't up
}

// MoveState is slots on their way to another node.
type MoveState struct {
	ID        string        `json:"id"`
	To        string        `json:"to"`         // ID of the node
	Group     uint32        `json:"group"`      // that gets them there
	Slots     []slots.Range `json:"slots"`      // that are left
	Left      int           `json:"slots_left"` // how many
	Total     int           `json:"slots_total"`
	Keys      int64         `json:"keys_moved"`
	KeysLeft  int64         `json:"keys_left"`
	Bytes     int64         `json:"bytes_moved"`
	BytesLeft int64         `json:"bytes_left"` // estimated
	Rate      int64         `json:"bytes_per_second"`
	RateLimit int64         `json:"rate_limit"` // bytes a second at the most, for each group that gives slots; 0: none
	BeganMs   int64         `json:"began_ms"`   // Unix time
	State     string        `json:"state"`      // moving, paused, completed, cancelled or failed
	Error     string        `json:"error"`      // why it has ended early, or what went wrong last
}

// groupStats are what the leader of a group knows of it.
type groupStats struct {
	Group   uint32        `json:"group"`
	Term    uint64        `json:"term"`
	Keys    int64         `json:"keys"`
	Bytes   int64         `json:"bytes"`
	Members []MemberState `json:"members"`

	Databases map[int]DatabaseFigures `json:"databases,omitempty"` // that have keys
}

// DatabaseFigures are those of the keys that a group has in one database.
type DatabaseFigures struct {
	Keys    int     `json:"keys"`
	Expires int     `json:"expires"` // keys with an expiry
	Sum     float64 `json:"sum"`     // of the times at which they expire, Unix ms

	Timed int `json:"timed,omitempty"` // hashes with fields that expire
}

// Add adds those of another group.
func (d *DatabaseFigures) Add(more DatabaseFigures) {
	d.Keys, d.Expires, d.Sum, d.Timed = d.Keys+more.Keys, d.Expires+more.Expires, d.Sum+more.Sum, d.Timed+more.Timed
}

// DatabasesOf returns the figures of a machine's keys, by database.
func DatabasesOf(m *fsm.Machine) map[int]DatabaseFigures {
	all, ks := map[int]DatabaseFigures{}, m.Keyspace()
	for i := range ks.Databases() {
		db := ks.DB(i)
		if db.Len() == 0 {
			continue
		}
		f := DatabaseFigures{Keys: db.Len(), Expires: db.Expires(), Timed: ks.Timed(i)}
		if f.Expires > 0 {
			f.Sum = ks.ExpirySum(i)
		}
		if copies := m.Transfer.Foreign(i); copies > 0 { // slots are on their way: about as many of these expire as of the others
			served := float64(f.Keys-copies) / float64(f.Keys)
			f = DatabaseFigures{Keys: f.Keys - copies, Expires: int(float64(f.Expires) * served), Sum: f.Sum * served, Timed: int(float64(f.Timed) * served)}
		}
		if f.Keys > 0 {
			all[i] = f
		}
	}
	return all
}

// DatabasesElsewhere returns the figures of the groups of a server in plain mode of which this node has no replica, as far as their
// leaders answer.
func (st *Status) DatabasesElsewhere(ctx context.Context) (all []map[int]DatabaseFigures) {
	m := st.n.Map()
	missing := st.files.RemoteShards(m, slices.Collect(maps.Values(st.n.Groups())))
	if len(missing) == 0 {
		return nil
	}
	figures := st.GroupStats(ctx, m)
	for _, id := range missing {
		if f := figures[id]; f != nil {
			all = append(all, f.Databases)
		}
	}
	return all
}

// answerWithin is how long nodes have to say how their groups are.
const answerWithin = time.Second

// State returns how the cluster is.
func (st *Status) State(ctx context.Context) *State {
	m, confirmed := st.newestMap(ctx)
	complete := st.placement.Redundancy()
	s := &State{Cluster: m.Cluster, Mode: "plain", Version: m.Version, Confirmed: confirmed, Complete: complete.String(), Reason: complete.Reason,
		FeatureLevel: int(rules.OrFirst(m.Level)), Placement: string(m.Placement), SlotsServed: st.slotsServed(m), Nodes: []NodeState{}, Moves: []*MoveState{}}
	if st.n.ClusterMode() {
		s.Mode = "cluster"
	}
	for _, id := range m.NodeIDs() {
		node := nodeState(m, m.Nodes[id])
		node.Up, node.Full = st.health.answers(m, id), st.health.DiskFull(id)
		s.Nodes = append(s.Nodes, node)
	}
	figures := st.GroupStats(ctx, m)
	var moving map[string]migration.MoveProgress
	if len(m.Moves) > 0 {
		moving = st.moves.Moving(ctx)
	}
	for _, id := range append([]uint32{core.ControlGroup}, m.GroupIDs()...) {
		g := groupState(m, id, figures[id])
		if since := st.health.quorumLostSince(id); !since.IsZero() && !g.led() {
			g.Leader, g.NoMajorityMs = "", since.UnixMilli()
		}
		if r := st.n.Replica(id); r != nil && len(g.Members) == 0 { // the slot map doesn't name those of its own group
			for _, s := range r.Members() {
				g.Members = append(g.Members, MemberState{Node: slots.NodeOf(string(s.ID)), Voter: s.Suffrage == raft.Voter})
			}
		}
		s.Groups = append(s.Groups, g)
	}
	if !st.n.ClusterMode() {
		s.asOneServer(m)
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State == "drained" && NeedsNode(figures, m, n.ID) {
			n.State = "draining"
		}
	}
	for _, mv := range m.Moves {
		s.Moves = append(s.Moves, moveState(mv, moving[mv.ID]))
	}
	return s
}

// newestMap returns this node's slot map, and whether it is confirmed to be the newest. It waits for that, but not for long.
func (st *Status) newestMap(ctx context.Context) (m *slots.Map, confirmed string) {
	if st.n.CurrentCluster() == "" {
		return st.n.Map(), "yes" // nobody else could have another one
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	version, ok := st.n.NewestVersion(ctx)
	if ok && core.Poll(ctx, func() bool { return st.n.Map().Version >= version }) {
		return st.n.Map(), "yes"
	}
	return st.n.Map(), "no"
}

// asOneServer says what its nodes are in plain mode: who leads the first group is the server's master. What a node that was drained still
// has are copies for its own clients.
func (s *State) asOneServer(m *slots.Map) {
	first := slices.IndexFunc(s.Groups, func(g GroupState) bool { return g.ID == core.PlainGroup })
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if first < 0 || m.Nodes[n.ID].Sentinel() {
			continue
		}
		g := &s.Groups[first]
		switch {
		case n.Role == "witness":
		case n.ID == g.Leader:
			n.Role = "master"
		default:
			n.Role = "replica"
		}
		if m.Nodes[n.ID].Stays && HasOnlyFirstShard(m, n.ID) && slices.ContainsFunc(g.Members, func(ms MemberState) bool { return ms.Node == n.ID && !ms.Voter }) {
			n.State = "drained"
		}
	}
}

// NeedsNode reports whether a group that serves slots may still count on a node: it has a vote there, or the lead, or its leader doesn't answer. The map
// doesn't know that: it says first where replicas are to be, and the data follow.
func NeedsNode(figures map[uint32]*LeaderStats, m *slots.Map, node string) bool {
	for _, id := range m.GroupIDs() {
		f := figures[id]
		switch {
		case len(m.RangesOf(id)) == 0:
		case f == nil, f.leader == node, slices.ContainsFunc(f.Members, func(ms MemberState) bool { return ms.Node == node && ms.Voter }):
			return true
		}
	}
	return false
}

// slotsServed counts the slots of groups that have a majority, and a leader that answers.
func (st *Status) slotsServed(m *slots.Map) (served int) {
	for slot := range m.Slots {
		g := m.Serving(slot)
		if g == nil || !st.health.quorumLostSince(g.ID).IsZero() {
			continue
		}
		if leader := m.LeaderOf(g); leader != nil && !leader.Failed {
			served++
		}
	}
	return served
}

// orNone has no ranges be an empty list in JSON.
func orNone(ranges []slots.Range) []slots.Range {
	if ranges == nil {
		return []slots.Range{}
	}
	return ranges
}

func moveState(mv *slots.Move, now migration.MoveProgress) *MoveState {
	s := &MoveState{ID: mv.ID, To: mv.Node, Group: mv.To, Slots: orNone(mv.Slots), Left: slots.Count(mv.Slots), Total: slots.Count(mv.All), Keys: mv.Keys, Bytes: mv.Bytes,
		RateLimit: mv.Rate, BeganMs: mv.Began, State: mv.State, Error: mv.Error}
	if mv.Ended != 0 {
		return s
	}
	if s.State = "moving"; mv.Paused {
		s.State = "paused"
	}
	s.KeysLeft, s.Bytes, s.BytesLeft, s.Rate, s.Error = now.Keys, mv.Bytes+now.Sent, max(0, now.Bytes-now.Sent), now.Rate, now.Error
	return s
}

func nodeState(m *slots.Map, node *slots.Node) NodeState {
	s := NodeState{ID: node.ID, Address: node.Addr(), TLSPort: node.TLSPort, PeerPort: node.PeerPort, Hostname: node.Hostname, Zone: node.Zone,
		Role: "master", State: "member"}
	if master := m.MasterOf(node); node.Witness {
		s.Role = "witness"
	} else if master != nil {
		s.Role, s.ReplicaOf = "replica", master.ID
	}
	for id, g := range m.Groups {
		if slices.Contains(g.Members, node.ID) {
			s.Groups++
		}
		if g.Preferred == node.ID {
			s.Slots += slots.Count(m.RangesOf(id))
		}
	}
	switch {
	case node.Drained && s.Groups == 0:
		s.State = "drained"
	case node.Drained:
		s.State = "draining"
	case node.Leaving:
		s.State = "leaving"
	}
	return s
}

func groupState(m *slots.Map, id uint32, f *LeaderStats) GroupState {
	g := GroupState{ID: id, Slots: orNone(nil), Members: []MemberState{}}
	if mg := m.Groups[id]; mg != nil {
		g.Slots, g.Preferred = orNone(m.RangesOf(id)), mg.Preferred
		for _, node := range mg.Members {
			g.Members = append(g.Members, MemberState{Node: node, Voter: true})
		}
	}
	if f != nil {
		g.Leader, g.Keys, g.Bytes, g.Members = f.leader, f.Keys, f.Bytes, f.Members
	}
	return g
}

// LeaderStats are those of a group with the node that has said them.
type LeaderStats struct {
	groupStats
	leader string
}

// GroupStats asks all nodes for the groups that they lead. Of two that claim a group the one with the later term counts.
func (st *Status) GroupStats(ctx context.Context, m *slots.Map) map[uint32]*LeaderStats {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	all := map[uint32]*LeaderStats{}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, id := range m.NodeIDs() {
		node := m.Nodes[id]
		wg.Go(func() { // ends with the answer or ctx; waited for below
			var led []groupStats
			if id == st.n.ID() {
				led = st.ledGroups()
			} else if node.Failed || st.n.Call(ctx, id, node.PeerAddr(), core.SvcGroupStates, struct{}{}, &led) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, f := range led {
				if before := all[f.Group]; before == nil || before.Term < f.Term {
					all[f.Group] = &LeaderStats{f, id}
				}
			}
		})
	}
	wg.Wait()
	return all
}

func (st *Status) serveGroupStates(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(st.ledGroups())
}

// ledGroups returns the figures of the groups that this node leads.
func (st *Status) ledGroups() []groupStats {
	all := []groupStats{}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	look := func(f groupStats, r *store.Replica) {
		wg.Go(func() { // ends with the members' answers, for which there is a limit; waited for below
			f.Group, f.Members = r.ID(), memberStates(r)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, f)
		})
	}
	for _, g := range st.n.Groups() {
		term := g.Serving()
		if term == 0 {
			continue
		}
		f := groupStats{Term: term}
		g.View(func(mm *fsm.Machine) {
			f.Bytes, f.Databases = mm.Keyspace().Used(), DatabasesOf(mm)
			for _, db := range f.Databases {
				f.Keys += int64(db.Keys)
			}
		})
		look(f, g.Replica)
	}
	if c := st.n.Control(); c != nil && c.Serving() != 0 {
		look(groupStats{Term: c.Serving()}, c)
	}
	wg.Wait()
	return all
}

// memberStates asks a group's members how far they are.
func memberStates(r *store.Replica) []MemberState {
	last := r.Status().LastIndex
	answers := r.Statuses()
	members := []MemberState{}
	for _, s := range r.Members() {
		ms := MemberState{Node: slots.NodeOf(string(s.ID)), Voter: s.Suffrage == raft.Voter}
		if st, ok := answers[string(s.ID)]; ok {
			ms.Up, ms.Behind = true, last-min(last, st.Applied)
		}
		members = append(members, ms)
	}
	slices.SortFunc(members, func(a, b MemberState) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

// HasOnlyFirstShard reports whether a node is to have a replica of no group but the first.
func HasOnlyFirstShard(m *slots.Map, id string) bool {
	for group, mg := range m.Groups {
		if group != core.PlainGroup && slices.Contains(mg.Members, id) {
			return false
		}
	}
	return true
}
