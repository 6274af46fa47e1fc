package membership

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Replication presents a plain-mode cluster as a primary with replicas, and implements REPLICAOF
// between its nodes.
type Replication struct {
	n          core.MapWriter
	replicas   *core.Replicas
	forwarder  *forward.Forwarder
	leadership replicationLeadership
	addresses  replicationAddresses
	security   replicationSecurity
	join       replicationJoin
	host       host

	began time.Time
}

// The methods of other parts that Replication calls.
type (
	replicationLeadership interface {
		Followers() []*slots.Node
		RequestTransfer(ctx context.Context, to string) error
		HasLeft() bool
		IsLeaving() bool
	}
	replicationAddresses interface{ Resolve(id, addr string) string }
	replicationSecurity  interface {
		visitor(self slots.Node, addr string) (*peer.Mux, error)
	}
	replicationJoin interface {
		joinAnewLocked(ctx context.Context, cluster string, addrs []string, replica bool) error
	}
)

// NewReplication returns the Replication of a node.
func NewReplication(n core.MapWriter, replicas *core.Replicas,
	forwarder *forward.Forwarder, leadership replicationLeadership,
	addresses replicationAddresses, security replicationSecurity,
	join replicationJoin, host host) Replication {
	return Replication{n: n, replicas: replicas, forwarder: forwarder,
		leadership: leadership, addresses: addresses, security: security, join: join,
		host: host, began: time.Now()}
}

// RegisterServices registers this part's handlers on the peer port. With them, a primary that shuts
// down permits its only replica to take over, and revokes that after its restart
// (pair_handover.go).
func (r *Replication) RegisterServices() {
	if !r.n.ClusterMode() {
		r.n.Mux.Handle(core.SvcEntrust, r.serveEntrust)
		r.n.Mux.Handle(core.SvcReclaim, r.serveReclaim)
		r.n.Mux.Handle(core.SvcLags, r.serveLags)
	}
}

// A node that joined through REPLICAOF (slots.Node.Replica) appears to clients as a replica unless
// it leads. Within the cluster, it is an ordinary member. The role that ROLE, INFO and HELLO report
// depends on how the cluster was formed.
//
// Nodes joined by REPLICAOF have roles as in Redis: the leader is the primary, and the others are
// replicas. After a failover, the former primary reports itself as a replica, but still accepts and
// forwards writes (slave_read_only:0). If it rejected them, as it would under Sentinel,
// applications that know only its address would fail until an operator intervenes.
//
// Nodes started with quorate-initial-nodes all report the role master in INFO and HELLO. Clients
// may know only one node or a load balancer, and StackExchange.Redis never writes to a server that
// reports itself as a replica. A Sentinel would also send REPLICAOF to the followers, which would
// then reject writes. ROLE shows the leader, as do connected_slaves and quorate_role in INFO. The
// leader does not list its followers there, because Sentinel sends REPLICAOF to any listed node
// that claims to be a primary.

// cutAfter is how long a replica must be without a leader before its link counts as down. It is
// longer than an election.
const cutAfter = time.Second

// IsReplica reports whether this node is a replica at the moment.
func (r *Replication) IsReplica() bool {
	f := r.forwarder.Group()
	if f == nil {
		return false
	}
	self := r.n.Map().Nodes[r.n.ID()]
	return self != nil && self.Replica && f.Here() == nil
}

// Cut reports whether this replica has lost its primary, so that clients can get only its local
// data. It is false for a replica that has yet to receive all data. If that replica answered
// locally, keys that its clients have just read would vanish.
func (r *Replication) Cut() bool {
	f := r.forwarder.Group()
	if f == nil || f.Leader() != nil || !r.IsReplica() {
		return false
	}
	g := r.n.Groups()[core.PlainGroup]
	if g == nil || time.Since(r.began) <= cutAfter {
		return false
	}
	return time.Since(g.Raft().LastContact) > cutAfter && synced(g)
}

// synced reports whether a replica has caught up once, and is still a member that has its data.
func synced(g *store.Group) bool { return g.Startup.Synced() && g.Startup.Complete() }

// Primary returns this replica's primary from the slot map, or nil if this node is not a replica.
// If this node was the last leader, it returns a node without the replica role. It takes no lock.
func (r *Replication) Primary() *slots.Node {
	if !r.IsReplica() {
		return nil
	}
	m := r.n.Map()
	if mg := m.Groups[core.PlainGroup]; mg != nil && mg.Leader != r.n.ID() {
		return m.Nodes[mg.Leader]
	}
	for _, id := range m.NodeIDs() {
		if node := m.Nodes[id]; !node.Replica && !node.Witness {
			return node
		}
	}
	return nil
}

// joined reports whether this node became clustered through REPLICAOF instead of its configuration.
func (r *Replication) joined() bool { return r.forwarder.Group() != nil && !r.n.Options.Plain }

// stoodIn returns the current or last leader that replaced this former primary, or nil.
func (r *Replication) stoodIn() *slots.Node {
	if !r.joined() || r.forwarder.Here() != nil {
		return nil
	}
	if leader := r.forwarder.Leader(); leader != nil {
		return leader
	}
	m := r.n.Map()
	if mg := m.Groups[core.PlainGroup]; mg != nil && mg.Leader != r.n.ID() {
		return m.Nodes[mg.Leader]
	}
	return nil
}

// steppedDown reports whether this former primary has been without a leader for longer than an
// election takes. It may be cut off from a majority that has elected another node.
func (r *Replication) steppedDown() bool {
	g := r.n.Groups()[core.PlainGroup]
	if !r.joined() || g == nil || g.Leading() {
		return false
	}
	// Raft sets the time of the last contact when a leader steps down. It is zero after a restart.
	last := g.Raft().LastContact
	return !last.IsZero() && time.Since(last) > cutAfter
}

// Leads reports whether this node leads a plain-mode cluster. several is false if there is no such
// cluster.
func (r *Replication) Leads() (leads, several bool) {
	f := r.forwarder.Group()
	return f != nil && f.Here() != nil, f != nil
}

// Connected returns the number of connected followers.
func (r *Replication) Connected() (count int) {
	for _, node := range r.leadership.Followers() {
		if r.n.Mux.Up(node.ID) {
			count++
		}
	}
	return count
}

// Upstream describes the link to the primary. It returns false if this node reports itself as a
// primary.
func (r *Replication) Upstream() (u core.Upstream, ok bool) {
	// A removed node reports itself as a replica of the last known leader. Otherwise, a client or
	// Sentinel that looks for the primary would find two.
	if m := r.n.Map(); r.n.Removed() && !r.n.ClusterMode() {
		if g := m.Groups[core.PlainGroup]; g != nil {
			u.Primary = m.Nodes[g.Leader]
		}
		return u, u.Primary != nil
	}
	if !r.IsReplica() {
		if u.Primary = r.stoodIn(); u.Primary == nil && !r.steppedDown() {
			return u, false
		}
	}
	if leader := r.forwarder.Leader(); leader != nil {
		u.Primary, u.Up = leader, true
	} else if u.Primary == nil {
		u.Primary = r.Primary() // The last known primary.
	}
	g := r.n.Groups()[core.PlainGroup]
	if g == nil {
		u.Up, u.Syncing = false, true
		return u, true
	}
	u.Heard = g.Raft().LastContact
	if !synced(g) || r.lacksShard() {
		u.Up, u.Syncing = false, true
	}
	return u, true
}

// lacksShard reports whether this node has yet to receive the data of a shard that has slots.
func (r *Replication) lacksShard() bool {
	m, groups := r.n.Map(), r.n.Groups()
	for id, mg := range m.Groups {
		if g := groups[id]; (g == nil || !g.Startup.Synced()) && slices.Contains(mg.Members, r.n.ID()) && len(m.RangesOf(id)) > 0 {
			return true
		}
	}
	return false
}

// Replica describes a replica as seen by its primary.
type Replica struct {
	Node   *slots.Node
	Behind uint64 // Lag in log entries.
	Votes  bool   // Whether it counts towards the majority for writes.

	Lag time.Duration // How long it takes to store an entry, in its slowest shard.
}

// Replicas queries the replicas and returns those that respond or keep storing entries. It returns
// nil unless this node leads a plain-mode cluster. In a cluster that was formed by configuration, it
// leaves out the followers that did not join through REPLICAOF, because they report the role master.
func (r *Replication) Replicas() (all []Replica) {
	f := r.forwarder.Group()
	if f == nil {
		return nil
	}
	g := f.Here()
	if g == nil {
		return nil
	}
	m := r.n.Map()
	counts := func(node *slots.Node) bool {
		return node.ID != r.n.ID() && !node.Witness && (node.Replica || r.joined())
	}
	wanted := false
	for _, node := range m.Nodes {
		wanted = wanted || counts(node)
	}
	if !wanted {
		return nil
	}
	votes := map[string]bool{}
	for _, s := range g.Members() {
		votes[string(s.ID)] = s.Suffrage == raft.Voter
	}
	awaitLags, reached := r.askLags(m), g.AdvancingFollowers()
	for id, st := range g.Statuses() {
		reached[id] = st.Applied
	}
	at, lags := g.Status().Applied, awaitLags()
	for _, id := range m.NodeIDs() {
		if index, ok := reached[id]; ok && counts(m.Nodes[id]) {
			all = append(all, Replica{Node: m.Nodes[id], Behind: at - min(at, index), Votes: votes[id], Lag: lags[id]})
		}
	}
	return all
}

// Applied returns the applied index of the first shard, which every plain-mode node has.
func (r *Replication) Applied() uint64 {
	if g := r.n.Groups()[core.PlainGroup]; g != nil && !r.n.ClusterMode() {
		return g.Status().Applied
	}
	return 0
}
