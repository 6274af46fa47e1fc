package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// Join moves a running node into another cluster, for CLUSTER MEET and REPLICAOF.
type Join struct {
	n         core.MapWriter
	replicas  *core.Replicas
	leaders   *core.Leaders
	forwarder *forward.Forwarder
	startup   joinStartup
	security  joinSecurity
	status    joinStatus
	host      host

	joining   atomic.Bool  // Whether a join is in progress in cluster mode.
	level     atomic.Int64 // The joinReply.Level of the last enrollment, or zero.
	meetings  meetings
	ahead     leftAhead
	departing atomic.Bool // Whether this node is leaving a cluster that is being dissolved.
}

// The methods of other parts that Join calls.
type (
	joinStartup  interface{ AwaitFiles() error }
	joinSecurity interface {
		visitor(self slots.Node, addr string) (*peer.Mux, error)
	}
	joinStatus interface {
		GroupStats(ctx context.Context, m *slots.Map) map[uint32]*placement.LeaderStats
	}
)

// NewJoin returns the Join of a node.
func NewJoin(n core.MapWriter, replicas *core.Replicas, leaders *core.Leaders,
	forwarder *forward.Forwarder, startup joinStartup, security joinSecurity,
	status joinStatus, host host) Join {
	return Join{n: n, replicas: replicas, leaders: leaders, forwarder: forwarder,
		startup: startup, security: security, status: status, host: host}
}

// RegisterServices registers this part's handlers on the peer port.
func (j *Join) RegisterServices() {
	if j.n.ClusterMode() {
		j.n.Mux.Handle(core.SvcInvite, j.serveInvite)
		j.n.Mux.Handle(core.SvcYield, j.serveYield)
	}
}

// host provides the operations on the whole node that a change of identity needs.
type host interface {
	Halt() (done func(), err error)
	Restart(several bool) error
	OpenMux() error
}

// This file implements CLUSTER MEET. A cluster-mode node that starts alone forms a single-node
// cluster and serves all slots, so it is usable at once. Two clusters can merge if one is a single
// node without keys. That node joins the other cluster and brings only its explicitly assigned
// slots. It keeps its ID, which redis-cli has already recorded. That is safe because it has never
// voted or acknowledged anything in the other cluster. An empty cluster of several nodes is
// dissolved first (see merge.go).
//
// Two clusters that both have keys cannot merge, because slot ownership would be arbitrary and keys
// would be lost.
//
// A meeting is the background work for one CLUSTER MEET. Each attempt starts with a hello, a
// request that the other node answers with its ID and cluster, and then takes at most one step.

const (
	answersHello = 10 * time.Second // Timeout of a hello.
	meetSure     = time.Second      // How long a possibly transient refusal must last to be final.
	mapComes     = time.Second      // How long one attempt waits for the slot map after a join.
)

// IsEmptyAndAlone reports whether this node is alone in cluster mode and has no keys.
func (j *Join) IsEmptyAndAlone() bool {
	if !j.n.ClusterMode() || len(j.n.Map().Nodes) != 1 {
		return false
	}
	for _, g := range j.n.Groups() {
		keys := 0
		if g.View(func(m *fsm.Machine) { keys = m.Keyspace().Len() }); keys > 0 {
			return false
		}
	}
	return true
}

// Pristine reports whether this node is alone and has no keys or assigned slots. Such a node serves
// all slots only by default, so commands that assign slots may treat them as free.
func (j *Join) Pristine() bool { return !j.n.Map().Claimed && j.IsEmptyAndAlone() }

// errNobodyThere means that no node responds at the address.
var errNobodyThere = errors.New("no node answers at")

// errNotYet means that the meeting is still in progress.
var errNotYet = errors.New("TRYAGAIN the nodes are currently joining each other")

// permanentError explains why two nodes can never form one cluster.
type permanentError struct {
	why  string
	sure bool // If false, the condition may be transient.
}

func (e *permanentError) Error() string { return e.why }

func never(sure bool, format string, args ...any) error {
	return &permanentError{fmt.Sprintf(format, args...), sure}
}

// Meet implements CLUSTER MEET for the node at addr. It returns when both nodes are in one cluster,
// or when that has proved impossible. If neither happens quickly, it returns nil and continues in
// the background (see meet_retry.go).
func (j *Join) Meet(ctx context.Context, addr string) error {
	m, err := j.beginMeeting(addr, false)
	if err != nil {
		return err
	}
	late := time.NewTimer(answersMeet)
	defer late.Stop()
	select {
	case <-m.done:
		return m.err
	case <-m.silent: // The other node has failed to respond.
	case <-late.C:
	case <-ctx.Done():
	}
	return nil
}

// meetNow performs the next step of a meeting. It returns nil once both nodes report the same
// cluster, and a *permanentError if they never will.
func (j *Join) meetNow(ctx context.Context, addr string) error {
	if !j.soonMember(ctx, j.n.ID()) {
		return errNotYet
	}
	self := j.n.SelfFor(addr)
	// The other node may be in another cluster, so the attempt uses a temporary link of its own.
	mux, err := j.security.visitor(self, addr)
	if err != nil {
		return err
	}
	defer mux.Close()
	var h core.Hello
	hear, cancel := context.WithTimeout(ctx, answersHello)
	defer cancel()
	if err := core.CallJSON(hear, mux, "", addr, core.SvcHello, struct{}{}, &h); err != nil {
		if why := refusalOf(err); why != nil {
			return never(false, "%v %s: %v", errNobodyThere, addr, why)
		}
		return fmt.Errorf("%w %s: %w", errNobodyThere, addr, err)
	}
	m := j.n.Map()
	// The node's own level follows the map with a delay.
	level := max(j.n.Level(), rules.OrFirst(m.Level))
	switch {
	case h.Node == j.n.ID():
		return nil
	case j.departing.Load():
		return errNotYet
	case j.n.Removed():
		return never(true, "this node was removed from the cluster: run CLUSTER RESET so that it can rejoin as a new node")
	case h.Cluster == "", m.Nodes[j.n.ID()] == nil:
		return errNotYet
	case h.Cluster == m.Cluster:
		return j.haveMet(ctx, h.Node, addr)
	case h.Self != nil && h.Self.Witness:
		return never(true, "the node at %s is a witness", addr)
	case rules.OrFirst(h.Level) < level:
		return never(true, "this node has feature level %d, but the node at %s supports at most %d: upgrade that node, or raise its quorate-feature-level",
			level, addr, rules.OrFirst(h.Level))
	case j.IsEmptyAndAlone():
		if err := j.joinCluster(ctx, Invitation{PeerAddr: addr, Cluster: h.Cluster}); err != nil {
			return err
		}
		return errNotYet // The next attempt verifies the membership.
	case h.Free: // The other node is empty and alone, so it is the one that joins.
		within, cancel := context.WithTimeout(ctx, joins)
		defer cancel()
		// The other node closes its connections when it joins, so an error is inconclusive.
		err := core.CallJSON(within, mux, h.Node, addr, core.SvcInvite, Invitation{PeerAddr: self.PeerAddr(), Cluster: m.Cluster}, nil)
		return errors.Join(errNotYet, err)
	case h.Unsettled:
		// The other node is changing its cluster or has no slot map yet. It may be about to join
		// this cluster, which must then not be dissolved.
		return errNotYet
	}
	return j.mergeWith(ctx, Invitation{PeerAddr: addr, Cluster: h.Cluster}, h, self)
}

// haveMet returns nil if a node with this cluster's ID is a current member, and not a removed one.
func (j *Join) haveMet(ctx context.Context, id, addr string) error {
	switch {
	case slices.Contains(j.n.Map().Gone, id):
		return never(true, "the node at %s was removed from the cluster: run CLUSTER RESET on it so that it can rejoin as a new node", addr)
	case !j.soonMember(ctx, id):
		return errNotYet
	}
	ctx, cancel := context.WithTimeout(ctx, mapComes)
	defer cancel()
	// Wait briefly for a connection to the node, which the client's next commands may need.
	core.Poll(ctx, func() bool { return j.n.Mux.Up(id) || j.n.Stopping() })
	return nil
}

// soonMember waits briefly until the slot map lists a node, and reports whether it does.
func (j *Join) soonMember(ctx context.Context, id string) (named bool) {
	ctx, cancel := context.WithTimeout(ctx, mapComes)
	defer cancel()
	core.Poll(ctx, func() bool { named = j.n.Map().Nodes[id] != nil; return named || j.n.Stopping() })
	return named
}

// refusalOf returns err if it shows that a running node rejects this one, for example because of a
// different masterauth. It returns nil if the node may only be down.
func refusalOf(err error) error {
	if errors.As(err, new(net.Error)) || errors.As(err, new(*peer.RemoteError)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, peer.ErrTimeout) || errors.Is(err, peer.ErrClosed) || errors.Is(err, peer.ErrConnectionLost) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}
