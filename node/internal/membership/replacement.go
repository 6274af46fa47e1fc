package membership

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Replacement lets a new node replace a lost one at the same address, and stops superseded clusters
// from serving.
type Replacement struct {
	n         core.MapWriter
	addresses replacementAddresses
	security  replacementSecurity
	join      replacementJoin
	host      host

	probes probeState
}

// The methods of other parts that Replacement calls.
type (
	replacementAddresses interface {
		knownName(id string) string
		members() map[string][]string
		Resolve(id, addr string) string
	}
	replacementSecurity interface {
		keys() *peer.Keyring
		memberNames() []string
	}
	replacementJoin interface {
		identityIn(mode, id, cluster string) *datadir.Identity
		beginJoining() (end func())
		enrollSurely(ctx context.Context, to Invitation, self slots.Node, brings []slots.Range, entered bool) error
		forgetMeeting() error
		IsEmptyAndAlone() bool
		giveUp(ctx context.Context) (done func(), err error)
		joinAs(ctx context.Context, id, addr string, self slots.Node) (bool, error)
		saveMeeting(to Invitation) error
		restart(next *datadir.Identity) error
	}
)

// NewReplacement returns the Replacement of a node.
func NewReplacement(n core.MapWriter, addresses replacementAddresses,
	security replacementSecurity, join replacementJoin, host host) Replacement {
	return Replacement{n: n, addresses: addresses, security: security, join: join,
		host: host}
}

// A node that has lost its disk starts as a new node. If its configuration lists no peers, as after
// CLUSTER MEET, it would create its own cluster, and clients that know its address would write
// there. To prevent that, members probe the addresses of the members that they are not connected
// to. A probe names the missing member. The code also calls a probe a "call", and the probed
// address a "place".
//
//   - A new node waits briefly for probes before it creates a cluster (see replacement_join.go). If
//     it receives one, it joins and replaces the member by the rules in slots/address.go.
//   - A probe can be late, on a busy machine or after a partition. An unused node still joins, as
//     with CLUSTER MEET. A node with keys keeps them, stops serving and reports why (see
//     superseded.go).
//   - Clients also remember addresses that members have left by moving or being removed. A new node
//     there replaces no member. It starts without slots, as after CLUSTER RESET, until an operator
//     decides its role.
//   - A node that has assigned slots or other members belongs to another deployment and is
//     unaffected.
//
// The same probes stop a superseded cluster, whose survivor was recovered as a new cluster while
// the other nodes were down (see package offline). When they return, both sides know each other's
// addresses, and the older side stops serving. Its nodes probe before they first lead, because two
// of three could elect a leader before they are probed. This also applies in plain mode.
//
// A new plain-mode server has no peer port. It is probed on its client port (see
// replacement_plain.go), and follows the sender as if it had received REPLICAOF.
//
// Alternatively, a node could keep the cluster's addresses in its configuration or in a file
// outside the data directory. However, a lost disk takes both with it, and a new machine has
// neither, so the new node would have no address to contact. Probes are authenticated by package
// peer, so a cluster with a different secret has no effect.

// probeRequest is sent to the address of a missing member.
type probeRequest struct {
	Cluster string      `json:"cluster"`
	Node    string      `json:"node"`    // The sender's ID.
	At      string      `json:"at"`      // Its peer address.
	Clients string      `json:"clients"` // Its client address.
	Place   probeTarget `json:"place"`
	// Majority is set if the sender has contact with the control leader.
	Majority   bool     `json:"majority,omitempty"`
	Supersedes []string `json:"supersedes,omitempty"` // Clusters from which this one was recovered.
}

// probeTarget is the address of a missing or former member.
type probeTarget struct {
	// The member's ID, or "" for a member of a superseded cluster.
	Node string `json:"node,omitempty"`
	Addr string `json:"addr"`           // Its peer address.
	Name string `json:"name,omitempty"` // Its announced host name.
	Of   string `json:"of,omitempty"`   // Its configured primary.
	Left bool   `json:"left,omitempty"` // The member is not missing: it has moved or was removed.
}

// probeResponse describes the node that received a probe.
type probeResponse struct {
	Cluster    string   `json:"cluster"` // Empty if it belongs to no cluster yet.
	Clients    string   `json:"clients"` // Its client address.
	Supersedes []string `json:"supersedes,omitempty"`
}

// The control leader probes most often. Other nodes probe too, in case the leader runs a release
// that does not. In a large cluster, only control voters do so regularly. The rest probe one
// address at a time, and only while they have no leader.
const (
	leaderCalls = core.ReconcileInterval / 2 // In every round of the reconcile loop.
	othersCall  = core.QuietInterval - leaderCalls
	callLimit   = time.Second // Timeout of a probe.
)

// A node remembers up to maxLeft addresses that members have left, each for rememberedPlaces.
const (
	rememberedPlaces = time.Hour
	maxLeft          = 32
)

// probeState tracks the probes that this node sends and receives.
type probeState struct {
	opened   time.Time     // When the node began to accept probes.
	checked  chan struct{} // Closed when this node knows whether its cluster is superseded.
	yielding atomic.Bool   // The node is joining a cluster that probed it.
	// unclear is the last probe after which the sender's cluster may have added this node.
	unclear atomic.Pointer[probeRequest]

	// The reconcile loop owns these fields.
	of    string               // The cluster that they refer to.
	known []string             // The members' addresses in the last round.
	left  map[string]time.Time // When each former address was left.

	mu      sync.Mutex
	calling map[string]bool // Addresses with a probe in flight.
	called  core.Rotation   // When each address was last probed.
	heard   probeRequest    // The last probe received while this node had no cluster.
	heardAt time.Time
	atLeft  bool // This node is at a former address of another cluster.
	// stranger is the last member at whose address an independent server responded.
	stranger string
	denied   time.Time // When a probing cluster last refused to admit this node.
}

// RegisterServices loads the marker of a superseded node and starts accepting probes.
func (r *Replacement) RegisterServices() {
	v := &r.probes
	v.opened, v.checked = time.Now(), make(chan struct{})
	v.calling, v.left = map[string]bool{}, map[string]time.Time{}
	r.n.SetSuperseded(r.readDisplacement())
	r.n.Mux.Handle(core.SvcProbe, r.serveProbe)
}

// ProbeMissing probes the addresses of unconnected members and of superseded clusters. It does not
// block, and reports whether it should be called at the fast interval.
func (r *Replacement) ProbeMissing(m *slots.Map) (often bool) {
	if r.n.IsSuperseded() || r.n.CurrentCluster() == "" || !max(rules.OrFirst(m.Level), r.n.Level()).Has(rules.NodeAddresses) {
		return false
	}
	c := r.n.Control()
	if c == nil {
		return false
	}
	every, most := othersCall, core.SampleSize
	switch leader, _ := c.Leader(); {
	case len(c.Members()) > core.SampleSize && !slices.Contains(core.VoterIDs(c.Members()), c.Self()):
		if most = 1; leader != "" {
			return false
		}
	case c.Serving() != 0 || m.Cluster == "":
		// The leader probes at the fast rate, and so does a node that has no slot map because it
		// has not heard from a leader yet.
		every = leaderCalls
	}
	places := r.vacantPlaces(m)
	for _, p := range r.probes.due(places, most, every) {
		// The goroutine is bounded by callLimit.
		r.n.Spawn(func() {
			var both sync.WaitGroup
			defer both.Wait()
			both.Go(func() { r.callMissed(p) }) // In plain mode, probe the client port too.
			defer r.probes.wasCalled(p)
			if d := r.callAt([]probeTarget{p}); d != nil {
				r.displace(d)
			}
		})
	}
	return len(places) > 0 && every == leaderCalls
}

// due returns up to most targets whose probe is due, and marks them as in flight.
func (v *probeState) due(places []probeTarget, most int, every time.Duration) (now []probeTarget) {
	v.mu.Lock()
	defer v.mu.Unlock()
	at := map[string]probeTarget{}
	var free []string
	for _, p := range places {
		if _, twice := at[p.Addr]; twice {
			continue
		}
		if at[p.Addr] = p; !v.calling[p.Addr] {
			free = append(free, p.Addr)
		}
	}
	v.called.Keep(func(addr string) bool { return at[addr].Addr != "" })
	for _, addr := range v.called.Next(free, most, func(string) time.Duration { return every }) {
		v.calling[addr] = true
		now = append(now, at[addr])
	}
	return now
}

// wasCalled records that a probe has finished.
func (v *probeState) wasCalled(p probeTarget) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.calling, p.Addr)
}

// vacantPlaces returns the addresses at which a new node may have started in place of a member.
func (r *Replacement) vacantPlaces(m *slots.Map) []probeTarget {
	var out []probeTarget
	if m.Cluster == "" {
		for id, written := range r.addresses.members() {
			if addr := r.addresses.Resolve(id, written[0]); !r.n.Mux.Up(id) {
				out = append(out, probeTarget{Node: id, Addr: addr, Name: r.addresses.knownName(id)})
			}
		}
		return out
	}
	taken := map[string]bool{}
	for _, id := range m.NodeIDs() {
		node := m.Nodes[id]
		taken[node.PeerAddr()] = true
		if id != r.n.ID() && !r.n.Mux.Up(id) && (!node.Leaving || node.Stays) {
			out = append(out, probeTarget{Node: id, Addr: node.PeerAddr(), Name: node.Hostname, Of: node.Of})
		}
	}
	for _, s := range m.Supersedes {
		for _, addr := range s.At {
			if !taken[addr] {
				taken[addr] = true
				out = append(out, probeTarget{Addr: addr})
			}
		}
	}
	for addr := range r.probes.leftBy(m.Cluster, taken) {
		out = append(out, probeTarget{Addr: addr, Left: true})
	}
	if self := m.Nodes[r.n.ID()]; self == nil || isLoopback(self.Host) {
		return out
	}
	// A node that started alone may still be listed with a loopback address. A probe to that
	// address would reach this machine instead of that node's.
	return slices.DeleteFunc(out, func(p probeTarget) bool { host, _, _ := net.SplitHostPort(p.Addr); return isLoopback(host) })
}

// leftBy returns the addresses that members have recently left, given those in use now.
func (v *probeState) leftBy(cluster string, taken map[string]bool) map[string]time.Time {
	now := time.Now()
	if v.of != cluster {
		v.of, v.known = cluster, nil
		clear(v.left)
	}
	for _, addr := range v.known {
		if !taken[addr] && len(v.left) < maxLeft {
			v.left[addr] = now
		}
	}
	maps.DeleteFunc(v.left, func(addr string, at time.Time) bool { return taken[addr] || now.Sub(at) > rememberedPlaces })
	v.known = slices.Collect(maps.Keys(taken))
	return v.left
}

// callAt probes the targets concurrently. It returns the cluster that has superseded this node's,
// or nil.
func (r *Replacement) callAt(places []probeTarget) (by *core.Supersession) {
	mux, err := r.openCaller(places)
	if err != nil {
		return nil // The node is stopping, or has no certificate.
	}
	defer mux.Close()
	cluster := r.n.CurrentCluster()
	call := probeRequest{Cluster: cluster, Node: r.n.ID(), Supersedes: r.Supersedes()}
	if c := r.n.Control(); c != nil {
		leader, _ := c.Leader()
		call.Majority = leader != ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	answered := make(chan struct{})
	defer close(answered)
	// Exits when this call returns.
	go func() {
		select {
		case <-r.n.Stop:
			cancel()
		case <-answered:
		}
	}()
	var mu sync.Mutex // Guards by.
	var wg sync.WaitGroup
	for _, p := range places {
		self, call := r.knownTo(p.Addr), call
		call.Place, call.At, call.Clients = p, self.PeerAddr(), self.Addr()
		// Bounded by the timeout and awaited below.
		wg.Go(func() {
			var a probeResponse
			if core.CallJSON(ctx, mux, "", p.Addr, core.SvcProbe, call, &a) != nil {
				return // There is no node, an unrelated one, or an older release.
			}
			if a.Cluster != cluster && slices.Contains(a.Supersedes, cluster) && !slices.Contains(call.Supersedes, a.Cluster) {
				mu.Lock()
				defer mu.Unlock()
				by = &core.Supersession{Cluster: a.Cluster, At: a.Clients, Superseded: true}
			}
		})
	}
	wg.Wait()
	return by
}

// knownTo returns this node's description with an address that the peer at addr can reach. The map
// of a single node may list a loopback address.
func (r *Replacement) knownTo(addr string) slots.Node {
	known := r.n.Map().Nodes[r.n.ID()]
	if host, _, _ := net.SplitHostPort(addr); known == nil || isLoopback(known.Host) && !isLoopback(host) {
		return r.n.SelfFor(addr)
	}
	return *known
}

// openCaller returns an outbound link for probes. It presents no cluster, because the recipient is
// unknown, and a random ID that cannot be mistaken for a member's.
func (r *Replacement) openCaller(places []probeTarget) (*peer.Mux, error) {
	self := r.n.Self()
	o := peer.Options{Addr: self.PeerAddr(), NodeID: datadir.NewID(), Network: dialOnly{r.n.Options.Network}, Keys: r.security.keys(),
		Logger: hclog.NewNullLogger()} // The regular peer links already log rejections.
	if c := r.n.Options.Protection.Certificates; c != nil {
		names := r.security.memberNames()
		for _, p := range places {
			host, _, _ := net.SplitHostPort(p.Addr)
			names = append(names, host, p.Name)
		}
		o.Certificates = &peer.Certificates{Wanted: c.Wanted, Load: c.Load, Names: func() []string { return append(slices.Clone(names), c.Names()...) }}
	}
	return peer.Open(o)
}

// Supersedes returns the IDs of the clusters from which this node's cluster was recovered. It falls
// back to the initial map, because peers may ask before the slot map is loaded.
func (r *Replacement) Supersedes() []string {
	all := r.n.Map().Supersedes
	if r.n.Map().Cluster == "" {
		if f := r.n.Identity().Founding; f != nil {
			all = f.Supersedes
		}
	}
	var ids []string
	for _, s := range all {
		ids = append(ids, s.Cluster)
	}
	return ids
}

// serveProbe implements core.SvcProbe.
func (r *Replacement) serveProbe(_ context.Context, _ string, req []byte) ([]byte, error) {
	var call probeRequest
	if err := json.Unmarshal(req, &call); err != nil {
		return nil, err
	}
	if _, _, err := net.SplitHostPort(call.At); err != nil || !datadir.IsID(call.Cluster) || !datadir.IsID(call.Node) {
		return nil, errors.New("the replacement request lacks a cluster, a node or its address")
	}
	if _, _, err := net.SplitHostPort(call.Place.Addr); err != nil {
		return nil, errors.New("the replacement request names no node to replace")
	}
	if before := r.probes.unclearIn(call.Cluster); before != nil && call.Place.Node == r.n.ID() {
		call.Place = before.Place // The cluster has added this node, which must complete the join.
	}
	cluster, m, older := r.n.CurrentCluster(), r.n.Map(), r.Supersedes()
	switch {
	case call.Cluster == cluster, slices.Contains(older, call.Cluster), r.n.IsSuperseded():
		// Nothing changes here. A sender in a superseded cluster learns that from the response.
	case cluster != "" && slices.Contains(call.Supersedes, cluster):
		// The sender's cluster was recovered from this one, and serves in its place.
		r.n.Spawn(func() { r.displace(&core.Supersession{Cluster: call.Cluster, At: call.Clients, Superseded: true}) })
	case !r.n.ClusterMode() || !r.isAtPlace(call.Place):
		// This node cannot replace the member in response to this probe.
	case cluster == "":
		// This is a new node, which has not created a cluster yet.
		r.hearCall(call)
	case call.Majority && len(m.Nodes) == 1 && !m.Claimed:
		// The probe is late: this node has created its own cluster, but was assigned no slots.
		r.n.Spawn(func() { r.yieldToProbe(call) })
	}
	self := r.knownTo(call.At)
	return json.Marshal(probeResponse{cluster, self.Addr(), older})
}
