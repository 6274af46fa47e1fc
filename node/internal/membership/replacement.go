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

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Replacement gives a lost node's place to a new node at its address, and has a cluster that was replaced by another one refuse to serve.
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

// A node whose disk was lost starts as a new one. If its configuration names no others, as after CLUSTER MEET, it would found a
// cluster of its own, and clients that know its address would write there. So the cluster looks for it: each member calls at the
// addresses of those that it isn't connected with. A call says whose place it is.
//
//   - A new node listens for calls for a moment before it founds a cluster (vacancy_take.go). One that is called joins and takes the
//     place, by the rules of slots/address.go.
//   - A call may come late, on a busy machine or after a partition. If nobody has used the new node until then it joins all the
//     same, as by CLUSTER MEET. If it has keys it stops serving, keeps them, and says why (displaced.go).
//   - Clients also know the addresses that members have left, because they moved or were removed. A new node there isn't missed, but
//     it begins without slots, as after CLUSTER RESET: it is for a person to say what it is to be.
//   - A node to which somebody has assigned slots, or that is one of several, belongs to others: it stays as it is.
//
// The same calls end a cluster that was superseded: one whose survivor was recovered as a new cluster while the other nodes were
// away (recover.go). When these come back, both sides know each other's addresses. The older one doesn't serve any more. Its nodes
// ask before they lead for the first time, as two of three would elect a leader sooner than they are called. That much holds in plain
// mode, too.
//
// In plain mode a new server has no port for other nodes. It is called at the one for clients (vacancy_plain.go), and follows the
// caller as if it had got REPLICAOF.
//
// The other design was to have the new node remember: a file outside of the data directory, or a line in its configuration, with
// addresses of the cluster. A lost disk takes both along, and a new machine has neither. Nor can a new node look for others by
// itself, as it knows no address. What the network lets through, the proofs of package peer decide: a cluster with another secret
// calls in vain.

// probeRequest is what a member says at the address of another one.
type probeRequest struct {
	Cluster string      `json:"cluster"`
	Node    string      `json:"node"`    // ID of the member that calls
	At      string      `json:"at"`      // its address for other nodes
	Clients string      `json:"clients"` // and that for clients
	Place   probeTarget `json:"place"`
	// Majority says that the member hears of the control group's leader.
	Majority   bool     `json:"majority,omitempty"`
	Supersedes []string `json:"supersedes,omitempty"` // clusters from which this one was recovered
}

// probeTarget is where a member is that the others aren't connected with.
type probeTarget struct {
	Node string `json:"node,omitempty"` // its ID; "": it was a member of a superseded cluster
	Addr string `json:"addr"`           // for other nodes
	Name string `json:"name,omitempty"` // that it announces
	Of   string `json:"of,omitempty"`   // the node whose replica it was made
	Left bool   `json:"left,omitempty"` // the member isn't missed: it has another address, or was removed
}

// probeResponse is what whoever answers there says.
type probeResponse struct {
	Cluster    string   `json:"cluster"` // "" if it belongs to none yet
	Clients    string   `json:"clients"` // its address for clients
	Supersedes []string `json:"supersedes,omitempty"`
}

// How often a place is called: by the leader of the control group, and by others, of which one may run a release that calls. In a
// large cluster these are its voters. The rest call only while they know no leader, and at one place at a time.
const (
	leaderCalls = core.ReconcileInterval / 2 // each time that the reconcile loop looks
	othersCall  = core.QuietInterval - leaderCalls
	callLimit   = time.Second // for an answer
)

// rememberedPlaces is for how long a node remembers an address that a member has left, and maxLeft how many of them.
const (
	rememberedPlaces = time.Hour
	maxLeft          = 32
)

// probeState are the places of members that don't answer, and what this node has heard at its own.
type probeState struct {
	opened   time.Time     // since when this node can be called
	checked  chan struct{} // closed when this node knows whether its cluster is superseded
	yielding atomic.Bool   // it is about to join the cluster that has called

	// Of the reconcile loop.
	of    string               // the cluster of what follows
	known []string             // addresses of the members at the last look
	left  map[string]time.Time // those that a member has left, and when

	mu      sync.Mutex
	calling map[string]bool // addresses that are being called
	called  core.Rotation   // when they were called last
	heard   probeRequest    // the last call, if this node belonged to no cluster
	heardAt time.Time
	atLeft  bool // clients of others know this node's address
	// stranger is the last member in whose place a server with data answered.
	stranger string
	denied   time.Time // when a cluster didn't take in this node, which had founded one of its own
}

// RegisterServices has this node be called, and finds out whether it was displaced before.
func (r *Replacement) RegisterServices() {
	v := &r.probes
	v.opened, v.checked = time.Now(), make(chan struct{})
	v.calling, v.left = map[string]bool{}, map[string]time.Time{}
	r.n.SetSuperseded(r.readDisplacement())
	r.n.Mux.Handle(core.SvcProbe, r.serveProbe)
}

// ProbeMissing calls at the addresses of members that this node isn't connected with, and of those of superseded clusters. It
// doesn't wait, and reports whether it is to be called often.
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
	case c.Serving() != 0 || m.Cluster == "": // without a leader it is for all of them
		every = leaderCalls
	}
	places := r.vacantPlaces(m)
	for _, p := range r.probes.due(places, most, every) {
		// Owned by Node. Ends with the answers, for which there is a limit.
		r.n.Spawn(func() {
			var both sync.WaitGroup
			defer both.Wait()
			both.Go(func() { r.callMissed(p) })
			defer r.probes.wasCalled(p)
			if d := r.callAt([]probeTarget{p}); d != nil {
				r.displace(d)
			}
		})
	}
	return len(places) > 0 && every == leaderCalls
}

// due returns the places at which it is time to call, so many at the most, and notes that this node does.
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

// wasCalled notes that a call is over.
func (v *probeState) wasCalled(p probeTarget) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.calling, p.Addr)
}

// vacantPlaces returns where a new node may have begun in the place of a member.
func (r *Replacement) vacantPlaces(m *slots.Map) []probeTarget {
	var out []probeTarget
	if m.Cluster == "" {
		for id, written := range r.addresses.members() {
			if addr := r.addresses.Resolve(id, written[0]); !r.n.Mux.Up(id) && !planted.On(planted.LostDiskFounds) {
				out = append(out, probeTarget{Node: id, Addr: addr, Name: r.addresses.knownName(id)})
			}
		}
		return out
	}
	taken := map[string]bool{}
	for _, id := range m.NodeIDs() {
		node := m.Nodes[id]
		taken[node.PeerAddr()] = true
		if id != r.n.ID() && !r.n.Mux.Up(id) && (!node.Leaving || node.Stays) && !planted.On(planted.LostDiskFounds) {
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
	// A node that was alone may still be known by a loopback address, which leads to others here.
	return slices.DeleteFunc(out, func(p probeTarget) bool { host, _, _ := net.SplitHostPort(p.Addr); return isLoopback(host) })
}

// leftBy returns the addresses that members have left lately, given those that are taken now.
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

// callAt calls at places, all at once, and returns who has superseded this node's cluster, nil if nobody there says so.
func (r *Replacement) callAt(places []probeTarget) (by *core.Supersession) {
	mux, err := r.openCaller(places)
	if err != nil {
		return nil // the node is stopping, or has no certificate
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
	// Ends when all have answered.
	go func() {
		select {
		case <-r.n.Stop:
			cancel()
		case <-answered:
		}
	}()
	var mu sync.Mutex // guards by
	var wg sync.WaitGroup
	for _, p := range places {
		self, call := r.knownTo(p.Addr), call
		call.Place, call.At, call.Clients = p, self.PeerAddr(), self.Addr()
		// Ends with the answer, for which there is a limit; waited for below.
		wg.Go(func() {
			var a probeResponse
			if core.CallJSON(ctx, mux, "", p.Addr, core.SvcProbe, call, &a) != nil {
				return // nobody is there, or one who doesn't belong here, or an earlier release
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

// knownTo returns this node as one at an address can reach it. The map of a node that is alone may know it by a loopback address.
func (r *Replacement) knownTo(addr string) slots.Node {
	known := r.n.Map().Nodes[r.n.ID()]
	if host, _, _ := net.SplitHostPort(addr); known == nil || isLoopback(known.Host) && !isLoopback(host) {
		return r.n.SelfFor(addr)
	}
	return *known
}

// openCaller returns what this node calls by: as nobody's member, since it doesn't know to whom it speaks, and under an ID that
// nobody takes for a member's.
func (r *Replacement) openCaller(places []probeTarget) (*peer.Mux, error) {
	self := r.n.Self()
	o := peer.Options{Addr: self.PeerAddr(), NodeID: datadir.NewID(), Network: dialOnly{r.n.Options.Network}, Keys: r.security.keys(),
		Logger: hclog.NewNullLogger()} // the links between members log who isn't let in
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

// Supersedes returns the IDs of the clusters from which this node's was recovered. Just after its start the survivor has no map yet,
// and others may ask.
func (r *Replacement) Supersedes() []string {
	if planted.On(planted.OldNodesServe) {
		return nil
	}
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

// serveProbe implements svcVacancy.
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
	cluster, m, older := r.n.CurrentCluster(), r.n.Map(), r.Supersedes()
	switch {
	case call.Cluster == cluster, slices.Contains(older, call.Cluster), r.n.IsSuperseded():
	case cluster != "" && slices.Contains(call.Supersedes, cluster):
		r.n.Spawn(func() { r.displace(&core.Supersession{Cluster: call.Cluster, At: call.Clients, Superseded: true}) })
	case !r.n.ClusterMode() || !r.isAtPlace(call.Place):
	case cluster == "":
		r.hearCall(call)
	case call.Majority && len(m.Nodes) == 1 && !m.Claimed:
		r.n.Spawn(func() { r.yieldToProbe(call) })
	}
	self := r.knownTo(call.At)
	return json.Marshal(probeResponse{cluster, self.Addr(), older})
}
