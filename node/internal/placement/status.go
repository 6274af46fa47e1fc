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

// Status reports the state of the cluster to operators.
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

// State is the result of CLUSTER STATE. Programs parse its JSON, so fields may be added but never
// renamed. Most of it comes from the slot map. Replica lag and shard sizes come from the leaders.
type State struct {
	Cluster string `json:"cluster"` // The cluster ID, 40 hexadecimal digits.
	Mode    string `json:"mode"`    // "cluster" or "plain".
	Version uint64 `json:"version"` // The slot map's version, which counts all changes.
	// Confirmed is "yes" if a majority has just confirmed that the map is the newest, and "no"
	// otherwise. A node that has just started may have an old map. Releases before 0.6.0 omit it.
	Confirmed string `json:"confirmed,omitempty"`
	Complete  string `json:"complete"` // "yes", "no" or "unknown". See Redundancy.
	// Reason explains why the cluster cannot tolerate the loss of a node, or why that is unknown.
	// It is empty if the cluster is complete.
	Reason       string `json:"reason"`
	FeatureLevel int    `json:"feature_level"`
	// Leader placement: "dense", "sparse", or "" for the default, which is sparse.
	Placement   string       `json:"placement"`
	SlotsServed int          `json:"slots_served"`
	Nodes       []NodeState  `json:"nodes"`  // Sorted by ID.
	Groups      []GroupState `json:"groups"` // Sorted by ID. Group 0 is the control group.
	Moves       []*MoveState `json:"moves"`  // Oldest first, including recently ended ones.
}

// NodeState is a node of State.
type NodeState struct {
	ID        string `json:"id"`
	Address   string `json:"address"`  // The client address.
	TLSPort   int    `json:"tls_port"` // The client TLS port, or 0.
	PeerPort  int    `json:"peer_port"`
	Hostname  string `json:"hostname"`
	Zone      string `json:"zone"`
	Up        bool   `json:"up"`         // Whether it is reachable.
	Role      string `json:"role"`       // "master", "replica" or "witness".
	ReplicaOf string `json:"replica_of"` // The ID of its primary.
	// State is "member", "leaving", "draining" or "drained" (it stays without replicas). A node is
	// "leaving" while its replicas move, even if it is only being drained. It is "draining" if it
	// would count as drained, but a shard or the control group may still depend on it.
	State  string `json:"state"`
	Slots  int    `json:"slots"`  // Slots for which it is the preferred primary.
	Groups int    `json:"groups"` // Shard replicas assigned to it.
	Full   bool   `json:"full"`   // Whether its disk is too full for writes.
}

// GroupState is a group of State.
type GroupState struct {
	ID        uint32        `json:"id"`
	Slots     []slots.Range `json:"slots"`
	Preferred string        `json:"preferred"` // The ID of the preferred leader.
	// The ID of the node that reports itself as leader, or "".
	Leader  string        `json:"leader"`
	Keys    int64         `json:"keys"`
	Bytes   int64         `json:"bytes"` // Memory usage.
	Members []MemberState `json:"members"`
	// NoMajorityMs is the Unix time since which the queried node has reached too few voters, so
	// that the group is unavailable. It is 0 if there is a majority.
	NoMajorityMs int64 `json:"no_majority_since_ms"`
}

// led reports whether the group has a leader that reaches a majority. An isolated leader claims
// leadership for a while.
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
	Node   string `json:"node"` // The node ID.
	Voter  bool   `json:"voter"`
	Up     bool   `json:"up"`     // Whether it responds to the leader.
	Behind uint64 `json:"behind"` // Committed entries not yet applied, or 0 if it is down.
}

// MoveState is a slot migration in State.
type MoveState struct {
	ID        string        `json:"id"`
	To        string        `json:"to"`         // The ID of the target node.
	Group     uint32        `json:"group"`      // The target shard.
	Slots     []slots.Range `json:"slots"`      // The remaining slots.
	Left      int           `json:"slots_left"` // Their number.
	Total     int           `json:"slots_total"`
	Keys      int64         `json:"keys_moved"`
	KeysLeft  int64         `json:"keys_left"`
	Bytes     int64         `json:"bytes_moved"`
	BytesLeft int64         `json:"bytes_left"` // Estimated.
	Rate      int64         `json:"bytes_per_second"`
	// Bytes per second for each source shard. Zero means no limit.
	RateLimit int64 `json:"rate_limit"`
	BeganMs   int64 `json:"began_ms"` // Unix time.
	// "moving", "paused", "completed", "cancelled" or "failed".
	State string `json:"state"`
	Error string `json:"error"` // Why it ended early, or the last error.
}

// groupStats holds a leader's statistics of its group.
type groupStats struct {
	Group   uint32        `json:"group"`
	Term    uint64        `json:"term"`
	Keys    int64         `json:"keys"`
	Bytes   int64         `json:"bytes"`
	Members []MemberState `json:"members"`

	Databases map[int]DatabaseFigures `json:"databases,omitempty"` // Only databases with keys.
}

// DatabaseFigures holds a shard's key statistics for one database.
type DatabaseFigures struct {
	Keys    int     `json:"keys"`
	Expires int     `json:"expires"` // Keys with an expiry.
	Sum     float64 `json:"sum"`     // Sum of their expiry times, in Unix milliseconds.

	Timed int `json:"timed,omitempty"` // Hashes with fields that expire.
}

// Add adds the statistics of another shard.
func (d *DatabaseFigures) Add(more DatabaseFigures) {
	d.Keys, d.Expires, d.Sum, d.Timed = d.Keys+more.Keys, d.Expires+more.Expires, d.Sum+more.Sum, d.Timed+more.Timed
}

// DatabasesOf returns the key statistics of a state machine, by database.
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
		// Exclude keys in migration, and assume that the same fraction of them expires.
		if copies := m.Transfer.Foreign(i); copies > 0 {
			served := float64(f.Keys-copies) / float64(f.Keys)
			f = DatabaseFigures{Keys: f.Keys - copies, Expires: int(float64(f.Expires) * served), Sum: f.Sum * served, Timed: int(float64(f.Timed) * served)}
		}
		if f.Keys > 0 {
			all[i] = f
		}
	}
	return all
}

// DatabasesElsewhere returns the key statistics of the plain-mode shards without a local replica,
// from the leaders that respond. INFO adds them to the local ones, to describe the whole server.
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

// answerWithin is the timeout of status requests.
const answerWithin = time.Second

// State returns the state of the cluster.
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
		// The slot map does not list the control group's members.
		if r := st.n.Replica(id); r != nil && len(g.Members) == 0 {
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
		// In plain mode, a drained node also loses its vote in the control group. On the way from
		// three voters to one, that group would not survive the node's stop.
		n := &s.Nodes[i]
		votes := func(ms MemberState) bool { return ms.Node == n.ID && ms.Voter }
		controls := st.n.PlainCluster() && slices.ContainsFunc(s.Groups[0].Members, votes)
		if n.State == "drained" && (controls || NeedsNode(figures, m, n.ID)) {
			n.State = "draining"
		}
	}
	for _, mv := range m.Moves {
		s.Moves = append(s.Moves, moveState(mv, moving[mv.ID]))
	}
	return s
}

// newestMap returns the local slot map, after waiting briefly for confirmation that it is the
// newest.
func (st *Status) newestMap(ctx context.Context) (m *slots.Map, confirmed string) {
	if st.n.CurrentCluster() == "" {
		return st.n.Map(), "yes" // No other node could have a newer one.
	}
	ctx, cancel := context.WithTimeout(ctx, st.n.Allowing(answerWithin))
	defer cancel()
	version, ok := st.n.NewestVersion(ctx)
	if ok && core.Poll(ctx, func() bool { return st.n.Map().Version >= version }) {
		return st.n.Map(), "yes"
	}
	return st.n.Map(), "no"
}

// asOneServer adjusts the node states for plain mode, in which clients see a single Redis server
// instead of a cluster. There, every node has a replica of the first shard, whose leader is the
// primary. A drained node keeps that replica, without a vote, for its own clients.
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

// NeedsNode reports whether a shard with slots may still depend on a node: the node votes in it or
// leads it, or its leader does not respond. The slot map cannot tell, because it changes before the
// data moves.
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

// orNone makes nil encode as an empty JSON array.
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

// LeaderStats holds a group's statistics and the leader that reported them.
type LeaderStats struct {
	groupStats
	leader string
}

// GroupStats asks all nodes for the groups that they lead. If two claim a group, the higher term
// wins.
func (st *Status) GroupStats(ctx context.Context, m *slots.Map) map[uint32]*LeaderStats {
	ctx, cancel := context.WithTimeout(ctx, st.n.Allowing(answerWithin))
	defer cancel()
	all := map[uint32]*LeaderStats{}
	var mu sync.Mutex // Guards all.
	var wg sync.WaitGroup
	for _, id := range m.NodeIDs() {
		node := m.Nodes[id]
		wg.Go(func() { // Bounded by ctx and awaited below.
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

// ledGroups returns the statistics of the groups that this node leads.
func (st *Status) ledGroups() []groupStats {
	all := []groupStats{}
	var mu sync.Mutex // Guards all.
	var wg sync.WaitGroup
	look := func(f groupStats, r *store.Replica) {
		wg.Go(func() { // Bounded by the request timeouts and awaited below.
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

// memberStates queries the progress of a group's members.
func memberStates(r *store.Replica) []MemberState {
	// Entries that are still in flight do not count, or distant replicas would always seem behind.
	last := r.Status().Applied
	answers, advancing := r.Statuses(), r.AdvancingFollowers()
	members := []MemberState{}
	for _, s := range r.Members() {
		ms := MemberState{Node: slots.NodeOf(string(s.ID)), Voter: s.Suffrage == raft.Voter}
		if st, ok := answers[string(s.ID)]; ok {
			ms.Up, ms.Behind = true, last-min(last, st.Applied)
		} else if stored, ok := advancing[ms.Node]; ok {
			ms.Up, ms.Behind = true, last-min(last, stored)
		}
		members = append(members, ms)
	}
	slices.SortFunc(members, func(a, b MemberState) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

// HasOnlyFirstShard reports whether the map assigns a node no shard other than the first.
func HasOnlyFirstShard(m *slots.Map, id string) bool {
	for group, mg := range m.Groups {
		if group != core.PlainGroup && slices.Contains(mg.Members, id) {
			return false
		}
	}
	return true
}
