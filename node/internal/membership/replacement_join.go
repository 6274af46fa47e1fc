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

// How a new node takes the place of a member that is lost: see vacancy.go.

const (
	// callsCome is how long a new node listens for calls before it founds a cluster: a few of them would have come. Where neither
	// a secret nor certificates are set nodes of other machines aren't let in (package peer), and those of this one are quick.
	callsCome     = 1500 * time.Millisecond
	callsComeNear = 2 * core.ReconcileInterval
	// callsEnd is how long after the last call a new node goes on waiting. The cluster may be without a leader, or take a while to
	// count the old node as failed.
	callsEnd = 15 * time.Second
	// yieldsAgain is the pause after a cluster didn't take in a node that had founded one of its own: its clients wait meanwhile.
	yieldsAgain = 10 * time.Second
)

// isAtPlace reports whether this node may be the one that is missed at a place: it knows of no others, and isn't called by
// another name. One that has the ID of the lost one was recovered from its data.
func (r *Replacement) isAtPlace(p probeTarget) bool {
	if len(r.n.Options.InitialNodes) > 1 || len(r.n.Options.Join) > 0 || p.Node == r.n.ID() {
		return false
	}
	name := r.n.Self().Hostname
	return name == "" || p.Name == "" || strings.EqualFold(name, p.Name)
}

// hearCall notes a call, for a node that belongs to no cluster.
func (r *Replacement) hearCall(call probeRequest) {
	if r.probes.hear(call) {
		r.n.Log.Info("a cluster is missing a member at this node's address: joining that cluster", "cluster", call.Cluster, "member", call.Place.Node, "caller", call.At)
	}
}

// hear notes a call, and reports whether it is the first one by which this node is missed.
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

// lastProbe reports whether this node, which belongs to no cluster, still waits for calls or was called.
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

// listen returns the last call, and whether it still counts. Without one the node waits until limit has passed since it can be called.
func (v *probeState) listen(limit time.Duration) (call probeRequest, called, waits bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.heardAt.IsZero() {
		return v.heard, time.Since(v.heardAt) < callsEnd, false
	}
	return call, false, time.Since(v.opened) < limit
}

// withoutSlots takes the slots from the first map of a node that begins alone where clients look for others.
func (r *Replacement) withoutSlots(m *slots.Map) {
	if len(m.Nodes) != 1 || !r.probes.wasLeft() {
		return
	}
	m.Slots, m.Claimed = [len(m.Slots)]uint32{}, true
	r.n.Log.Warn("this node starts without slots, because clients of a cluster know its " +
		`address as that of a former member. Run "quorate cluster add" to add it to ` +
		"that cluster, or CLUSTER ADDSLOTSRANGE 0 16383 to make it serve alone")
}

// inPlace returns this node as it presents itself to the cluster that has called it: at the address where it was found. If it is
// called otherwise it reports that when it is a member.
func (r *Replacement) inPlace(p probeTarget) slots.Node {
	self := r.n.SelfAt(r.n.Options.Self)
	if host, port, err := net.SplitHostPort(p.Addr); err == nil {
		self.Host = host
		self.PeerPort, _ = strconv.Atoi(port)
	}
	return self
}

// takePlace joins the cluster that has called this node, which belongs to none.
func (r *Replacement) takePlace(ctx context.Context, call probeRequest) error {
	if _, err := r.join.joinAs(ctx, call.Node, call.At, r.inPlace(call.Place)); err != nil {
		return fmt.Errorf("replace node %s: %w", call.Place.Node, err)
	}
	r.n.Spawn(func() { r.takeRole(call.Place) })
	return nil
}

// takeRole has the replicas of the node whose place this one has taken be its own, and this one a replica if that one was
// (CLUSTER REPLICATE). The entry by which a node joins says nothing of that.
func (r *Replacement) takeRole(p probeTarget) {
	ctx, cancel := context.WithTimeout(context.Background(), callsEnd)
	defer cancel()
	r.n.WaitUntil(ctx, func() bool { return r.n.Map().Nodes[r.n.ID()] != nil })
	m := r.n.Map()
	if p.Node == "" || m.Nodes[p.Node] != nil {
		return // it has taken nobody's place
	}
	follow := map[string]string{}
	if m.Nodes[p.Of] != nil {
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

// yieldToProbe has this node, which has founded a cluster of its own, join the one that has called it. If it has keys it stops serving.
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
		return // nobody misses it
	}
	if errors.Is(err, errKeysHere) {
		r.displace(&core.Supersession{Cluster: call.Cluster, At: call.Clients})
		return
	}
	if err != nil && !r.n.Stopping() {
		r.n.Log.Warn("a cluster is missing a member at this node's address, but this node cannot join it", "cluster", call.Cluster, "caller", call.At, "reason", err)
		v.deny()
	}
}

// wasLeft reports whether clients of others know this node's address, as that of a former member.
func (v *probeState) wasLeft() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.atLeft
}

// deniedAt returns when a cluster didn't take in this node, which had founded one of its own.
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

// beginWithoutSlots is withoutSlots for a node that has founded its cluster already, and that nobody has used. Its commands wait.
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

// errKeysHere says that a node can't join others because it has keys.
var errKeysHere = errors.New("this node has keys")

// joinsWithin is how long a node that was called may take to join, at the least.
const joinsWithin = 10 * time.Second

// joinCaller has this node, while it is alone and without keys, join the cluster that has called it. Commands of clients wait
// meanwhile: what they would write here is to be written there.
func (r *Replacement) joinCaller(call probeRequest) error {
	defer r.n.LockMembership()()
	m := r.n.Map()
	if len(m.Nodes) != 1 || m.Claimed || m.Cluster == call.Cluster {
		return nil // it has joined others, or was given slots
	}
	for _, id := range m.GroupIDs() {
		if r.n.Groups()[id] == nil {
			return nil // it has just started: the next call finds it
		}
	}
	defer r.join.beginJoining()()
	// The cluster may still have to count the old node as failed: see failureDetector.failed.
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
		err := r.join.enrollSurely(ctx, to, self, nil, false)
		if err == nil {
			break
		}
		if errors.Is(err, errUnclear) {
			return err // the note stays
		}
		if !core.MatchesAny(err, append([]error{core.ErrNotAway, errJoining, errOther}, core.NoLeaderErrors...)...) || ctx.Err() != nil || r.n.Stopping() {
			return errors.Join(err, r.join.forgetMeeting())
		}
		r.n.Sleep(ctx, askEvery)
	}
	r.n.Log.Info("this node had created its own cluster, which was never used: "+
		"joining the cluster that is missing a member at this address", "cluster", call.Cluster, "member", call.Place.Node)
	if err := r.join.restart(r.n.NewIdentity("cluster", self.ID, to.Cluster)); err != nil {
		return err
	}
	r.n.Spawn(func() { r.takeRole(call.Place) })
	return nil
}
