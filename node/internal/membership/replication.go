package membership

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Replication is what users of plain mode see as a primary and its replicas, and can order by REPLICAOF.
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
		joinAnew(ctx context.Context, cluster string, addrs []string, replica bool) error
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

// RegisterServices registers this part's handlers on the peer port.
func (r *Replication) RegisterServices() {
	if !r.n.ClusterMode() {
		r.n.Mux.Handle(core.SvcEntrust, r.serveEntrust)
		r.n.Mux.Handle(core.SvcReclaim, r.serveReclaim)
	}
}

// A node that came by REPLICAOF (slots.Node.Replica) is a replica in its clients' eyes, as long as it doesn't lead. To the
// others of plain mode's several nodes it is one like them.
//
// What nodes say of their role (ROLE, INFO, HELLO) depends on how they have become several.
//
// Nodes that REPLICAOF has joined have roles, as in Redis: the one that leads is the master, and the others are its replicas. So is
// the former master after another node has taken over, but it takes writes as before and hands them on (slave_read_only:0). To make
// it a replica that refuses them, as Sentinel does, was turned down: programs that know its address only would fail until somebody
// intervenes.
//
// Nodes that were started as one server (quorate-initial-nodes) say in INFO and HELLO that they are masters, all of them. Clients know one of them,
// or a load balancer, and StackExchange.Redis writes to no server that calls itself a replica, even if that takes writes. A Sentinel
// would go on to send REPLICAOF to those that don't lead, and from then on they would refuse writes. Who leads is shown by ROLE, and by
// connected_slaves and quorate_role in INFO. The leader doesn't name its followers there: Sentinel sends REPLICAOF to whoever is named
// and says that it is a master.

// cutAfter is how long a replica hears of no leader before the link with its primary counts as down: an election is over by
// then.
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

// Cut reports whether a replica is without its primary: then the most that clients can be given is what the replica has. One that has just joined
// has nothing yet, and what clients have read a moment before would be gone.
func (r *Replication) Cut() bool {
	f := r.forwarder.Group()
	if f == nil || f.Leader() != nil || !r.IsReplica() {
		return false
	}
	g := r.n.Groups()[core.PlainGroup]
	if g == nil || time.Since(r.began) <= cutAfter {
		return false
	}
	st := g.Raft()
	return st.LastIndex > 0 && time.Since(st.LastContact) > cutAfter
}

// Primary returns the primary of a replica as the map names it, nil if this node is none. If this one has led last it is a node
// that is no replica. It takes no lock.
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

// joined reports whether this node is one of several that REPLICAOF has joined, and not one that was started as such.
func (r *Replication) joined() bool { return r.forwarder.Group() != nil && !r.n.Options.Plain }

// stoodIn returns the node that leads in the place of this one, which was no replica, or has done so last; nil: there is none.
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

// Leads reports whether this node leads others in plain mode. several is false where there are none.
func (r *Replication) Leads() (leads, several bool) {
	f := r.forwarder.Group()
	return f != nil && f.Here() != nil, f != nil
}

// Connected returns how many of Followers this node is connected with.
func (r *Replication) Connected() (count int) {
	for _, node := range r.leadership.Followers() {
		if r.n.Mux.Up(node.ID) {
			count++
		}
	}
	return count
}

// Upstream describes the primary. False: this node says that it is a master.
func (r *Replication) Upstream() (u core.Upstream, ok bool) {
	if m := r.n.Map(); r.n.Removed() && !r.n.ClusterMode() { // two masters would confuse whoever looks for one
		u.Primary = m.Nodes[m.Groups[core.PlainGroup].Leader]
		return u, u.Primary != nil
	}
	if !r.IsReplica() {
		if u.Primary = r.stoodIn(); u.Primary == nil {
			return u, false
		}
	}
	if leader := r.forwarder.Leader(); leader != nil {
		u.Primary, u.Up = leader, true
	} else if u.Primary == nil {
		u.Primary = r.Primary() // the last one
	}
	g := r.n.Groups()[core.PlainGroup]
	if g == nil {
		u.Up, u.Syncing = false, true
		return u, true
	}
	u.Heard = g.Raft().LastContact
	if g.Startup.Absent() {
		u.Up, u.Syncing = false, true
	}
	return u, true
}

// Replica is one as its primary sees it.
type Replica struct {
	Node   *slots.Node
	Behind uint64 // entries
	Votes  bool   // its part in the majority that a write needs
}

// Replicas asks the replicas of the group that this node leads, and returns those that answer. In other modes, and where
// another node leads, there are none.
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
	answers := g.Statuses()
	at := g.Status().Applied
	for _, id := range m.NodeIDs() {
		if st, ok := answers[id]; ok && counts(m.Nodes[id]) {
			all = append(all, Replica{Node: m.Nodes[id], Behind: at - min(at, st.Applied), Votes: votes[id]})
		}
	}
	return all
}

// Applied returns how far this node has applied the log of plain mode's group.
func (r *Replication) Applied() uint64 {
	if g := r.n.Groups()[core.PlainGroup]; g != nil && !r.n.ClusterMode() {
		return g.Status().Applied
	}
	return 0
}
