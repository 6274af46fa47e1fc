package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A node that has lost its disk restarts as a new node. Without configured peers, it would create
// its own cluster, and clients that know its address would write there. The members of its former
// cluster therefore send probes (also called calls) to the address of each missing member (its
// place); see replacement.go. This file is the new node's side: it waits briefly for a probe, and
// then joins that cluster to replace the missing member.
//
// A cluster also probes addresses that a member has left, because it moved or was removed
// (probeTarget.Left). There is nobody to replace there, but clients may still know the address, so
// a new node at it gives up its slots instead of accepting their writes.

const (
	// callsCome is how long a new node waits for probes before it creates a cluster. It covers
	// several probe intervals. Without a secret or certificates, only nodes on the same machine can
	// connect (see package peer), and the shorter callsComeNear applies.
	callsCome     = 1500 * time.Millisecond
	callsComeNear = 2 * core.ReconcileInterval
	// callsEnd is how long a new node keeps trying to join after the last probe. The cluster may
	// have no leader, or need time to mark the old node as failed.
	callsEnd = 15 * time.Second
	// yieldsAgain is the delay after a probing cluster has refused to admit a serving node, whose
	// clients are blocked during each attempt.
	yieldsAgain = 10 * time.Second
)

// isAtPlace reports whether this node may replace the target: it has no configured peers and no
// conflicting host name. A node with the target's own ID was recovered from its data and does not
// replace it.
func (r *Replacement) isAtPlace(p probeTarget) bool {
	if len(r.n.Options.InitialNodes) > 1 || len(r.n.Options.Join) > 0 || p.Node == r.n.ID() {
		return false
	}
	name := r.n.Self().Hostname
	return name == "" || p.Name == "" || strings.EqualFold(name, p.Name)
}

// hearCall handles a probe while this node belongs to no cluster.
func (r *Replacement) hearCall(call probeRequest) {
	if r.probes.hear(call) {
		r.n.Log.Info("a cluster is missing a member at this node's address: joining that cluster", "cluster", call.Cluster, "member", call.Place.Node, "caller", call.At)
	}
}

// hear records a probe and reports whether it is the first for a missing member.
func (v *probeState) hear(call probeRequest) (first bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if call.Place.Left {
		v.atLeft = true
		return false
	}
	first = v.heardAt.IsZero()
	v.heard, v.heardAt = call, time.Now()
	return first
}

// lastProbe reports whether this node, which belongs to no cluster, was probed or should still wait
// for a probe.
func (r *Replacement) lastProbe() (call probeRequest, called, waits bool) {
	if !r.n.ClusterMode() || len(r.n.Options.InitialNodes) > 1 || len(r.n.Options.Join) > 0 {
		return call, false, false
	}
	limit := callsComeNear
	if r.n.Options.Protection.Secret != "" || r.n.Options.Protection.Certificates != nil && r.n.Options.Protection.Certificates.Wanted() {
		limit = callsCome
	}
	return r.probes.listen(limit)
}

// listen returns the last probe and whether it is still valid. Without one, waits is true until
// limit has passed since the node began to accept probes.
func (v *probeState) listen(limit time.Duration) (call probeRequest, called, waits bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.heardAt.IsZero() {
		return v.heard, time.Since(v.heardAt) < callsEnd, false
	}
	return call, false, time.Since(v.opened) < limit
}

// withoutSlots clears the slots in the initial map of a single node that starts at another
// cluster's former address.
func (r *Replacement) withoutSlots(m *slots.Map) {
	if len(m.Nodes) != 1 || !r.probes.wasLeft() {
		return
	}
	m.Slots, m.Claimed = [len(m.Slots)]uint32{}, true
	r.n.Log.Warn("this node starts without slots, because clients of a cluster know its " +
		`address as that of a former member. Run "quorate cluster add" to add it to ` +
		"that cluster, or CLUSTER ADDSLOTSRANGE 0 16383 to make it serve alone")
}

// inPlace returns this node's description with the address at which it was probed. If its
// advertised address differs, it reports that after joining.
func (r *Replacement) inPlace(p probeTarget) slots.Node {
	self := r.n.SelfAt(r.n.Options.Self)
	if host, port, err := net.SplitHostPort(p.Addr); err == nil {
		self.Host = host
		self.PeerPort, _ = strconv.Atoi(port)
	}
	return self
}

// takePlace joins the probing cluster. This node must not belong to a cluster.
func (r *Replacement) takePlace(ctx context.Context, call probeRequest) error {
	if _, err := r.join.joinAs(ctx, call.Node, call.At, r.inPlace(call.Place)); err != nil {
		return fmt.Errorf("replace node %s: %w", call.Place.Node, err)
	}
	r.n.Spawn(func() { r.takeRole(call.Place) })
	return nil
}

// takeRole restores the CLUSTER REPLICATE relationships of the replaced node, both as a primary and
// as a replica, unless the join entry has done that (rules.InheritedRoles). The current level cannot
// tell, because it may have risen since the join. The probe's sender may have had an outdated slot
// map, so an inherited master takes precedence.
func (r *Replacement) takeRole(p probeTarget) {
	ctx, cancel := context.WithTimeout(context.Background(), callsEnd)
	defer cancel()
	r.n.WaitUntil(ctx, func() bool { return r.n.Map().Nodes[r.n.ID()] != nil })
	m := r.n.Map()
	if p.Node == "" || m.Nodes[p.Node] != nil {
		return // No node was replaced.
	}
	follow := map[string]string{}
	if self := m.Nodes[r.n.ID()]; self != nil && self.Of == "" && m.Nodes[p.Of] != nil {
		follow[r.n.ID()] = p.Of
	}
	for _, id := range m.NodeIDs() {
		if m.Nodes[id].Of == p.Node {
			follow[id] = r.n.ID()
		}
	}
	for id, of := range follow {
		if err := r.n.ProposeRetry(ctx, slots.Change{Follow: &slots.Follow{Node: id, Of: of}}); err != nil {
			r.n.Log.Warn("cannot restore a node's configured role as a replica", "node", id, "master", of, "reason", err)
		}
	}
}

// yieldToProbe abandons this node's own cluster and joins the probing one. If the node has keys, it
// stops serving instead. At an address that a member has left, an empty node only gives up its
// slots, and a node with keys is unaffected.
func (r *Replacement) yieldToProbe(call probeRequest) {
	v := &r.probes
	if !v.yielding.CompareAndSwap(false, true) {
		return
	}
	defer v.yielding.Store(false)
	if time.Since(v.deniedAt()) < yieldsAgain {
		return
	}
	err := r.joinCaller(call)
	if call.Place.Left && errors.Is(err, errKeysHere) {
		return // No member is missing at this address.
	}
	if errors.Is(err, errKeysHere) {
		r.displace(&core.Supersession{Cluster: call.Cluster, At: call.Clients})
		return
	}
	if err != nil && !r.n.Stopping() {
		r.n.Log.Warn("a cluster is missing a member at this node's address, but this node cannot join it", "cluster", call.Cluster, "caller", call.At, "reason", err)
		// Delay the next attempt, unless the cluster may already have added this node. In that
		// case, a client's write during the delay would prevent it from completing the join.
		if !errors.Is(err, errUnclear) {
			v.deny()
		}
	}
}

// unclearIn returns the probe after which a cluster may have added this node, or nil. That happens
// if a join request ends without a definite answer (errUnclear).
func (v *probeState) unclearIn(cluster string) *probeRequest {
	if call := v.unclear.Load(); call != nil && call.Cluster == cluster {
		return call
	}
	return nil
}

// wasLeft reports whether this node is at a former address of another cluster.
func (v *probeState) wasLeft() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.atLeft
}

// deniedAt returns when a probing cluster last refused to admit this node.
func (v *probeState) deniedAt() time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.denied
}

func (v *probeState) deny() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.denied = time.Now()
}

// beginWithoutSlots is like withoutSlots for an unused node that has already created its cluster.
// Client commands must be held.
func (r *Replacement) beginWithoutSlots() error {
	self := r.n.Self()
	m, err := slots.Found(datadir.NewID(), []*slots.Node{&self}, 1)
	if err != nil {
		return err
	}
	m.Level = r.n.Level()
	r.probes.hear(probeRequest{Place: probeTarget{Left: true}})
	r.withoutSlots(m)
	next := r.n.NewIdentity("cluster", self.ID, m.Cluster)
	next.Founding = m.Image()
	return r.join.restart(next)
}

// errKeysHere means that a node cannot join a cluster because it has keys.
var errKeysHere = errors.New("this node has keys")

// joinsWithin is the minimum timeout for joining after a probe.
const joinsWithin = 10 * time.Second

// joinCaller joins the probing cluster if this node is alone and empty. It holds back client
// commands, because their writes belong in that cluster.
func (r *Replacement) joinCaller(call probeRequest) error {
	defer r.n.LockMembership()()
	m := r.n.Map()
	if len(m.Nodes) != 1 || m.Claimed || m.Cluster == call.Cluster {
		return nil // The node has joined a cluster or was assigned slots.
	}
	for _, id := range m.GroupIDs() {
		if r.n.Groups()[id] == nil {
			return nil // The node is still starting. The next probe tries again.
		}
	}
	defer r.join.beginJoining()()
	// The cluster's failure detector may still have to mark the old node as failed.
	ctx, cancel := context.WithTimeout(context.Background(), max(joinsWithin, 4*r.n.Options.NodeTimeout))
	defer cancel()
	done, err := r.join.giveUp(ctx)
	if err != nil {
		if !r.join.IsEmptyAndAlone() {
			return errKeysHere
		}
		return err
	}
	defer done()
	if call.Place.Left {
		return r.beginWithoutSlots()
	}
	to := Invitation{PeerAddr: call.At, Cluster: call.Cluster}
	if err := r.join.saveMeeting(to); err != nil {
		return err
	}
	self := r.inPlace(call.Place)
	for {
		err := r.join.enrollSurely(ctx, to, self, nil, r.probes.unclearIn(call.Cluster) != nil)
		if err == nil {
			break
		}
		if errors.Is(err, errUnclear) {
			r.probes.unclear.Store(&call)
			return err // Keep the record of the pending join. The next probe tries again.
		}
		if !core.MatchesAny(err, append([]error{core.ErrNotAway, errJoining, errOther}, core.NoLeaderErrors...)...) || ctx.Err() != nil || r.n.Stopping() {
			return errors.Join(err, r.join.forgetMeeting())
		}
		r.n.Sleep(ctx, askEvery)
	}
	r.n.Log.Info("this node had created its own cluster, which was never used: "+
		"joining the cluster that is missing a member at this address", "cluster", call.Cluster, "member", call.Place.Node)
	if err := r.join.restart(r.join.identityIn("cluster", self.ID, to.Cluster)); err != nil {
		return err
	}
	r.n.Spawn(func() { r.takeRole(call.Place) })
	return nil
}
