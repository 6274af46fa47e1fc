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

// Join has this node belong to others at run time: by CLUSTER MEET, and as the replica of another server.
type Join struct {
	n         core.MapWriter
	replicas  *core.Replicas
	leaders   *core.Leaders
	forwarder *forward.Forwarder
	startup   joinStartup
	security  joinSecurity
	status    joinStatus
	host      host

	joining  atomic.Bool // it becomes one of others in cluster mode
	meetings meetings
	ahead    leftAhead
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

// host is the node as those see it that have it go on by another identity: see life.go.
type host interface {
	Halt() (done func(), err error)
	Restart(several bool) error
	OpenMux() error
}

// CLUSTER MEET. Each node of cluster mode that is started alone is a cluster of one, which serves all slots, so that it can be
// used at once. Two clusters become one if one of them is a single node without keys: that one gives up what it has, which is
// nothing but the slots that it was asked to serve, and joins the other. It keeps its ID, which redis-cli has noted: a node that
// has never belonged to the other cluster has promised nothing there. A cluster of several nodes without keys ends first (merge.go).
//
// To merge clusters that both have keys was turned down: who has which slot would be decided by chance, and keys lost.

const (
	answersHello = 10 * time.Second // a node may take to say who it is
	meetSure     = time.Second      // after which two clusters are what they look like
	mapComes     = time.Second      // a node that has just joined waits for its map at a time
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

// Pristine reports whether this node is a lone one that nobody has used or configured.
func (j *Join) Pristine() bool { return !j.n.Map().Claimed && j.IsEmptyAndAlone() }

// errNobodyThere says that no node answers at the address of a meeting.
var errNobodyThere = errors.New("no node answers at")

// errNotYet says that what a meeting waits for is under way.
var errNotYet = errors.New("TRYAGAIN the nodes are currently joining each other")

// permanentError is why two nodes can't become members of one cluster, however often they try.
type permanentError struct {
	why  string
	sure bool // else it may only look like that, for a moment
}

func (e *permanentError) Error() string { return e.why }

func never(sure bool, format string, args ...any) error {
	return &permanentError{fmt.Sprintf(format, args...), sure}
}

// Meet makes this node and the one at an address members of one cluster: CLUSTER MEET. It returns when that is so, or when it can't be.
// If neither is clear in a moment it returns nil, and the node goes on by itself (meetings.go).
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
	case <-m.silent:
	case <-late.C:
	case <-ctx.Done():
	}
	return nil
}

// meetNow takes the next step of a meeting. It returns nil when both nodes are members of one cluster, as both of them say, and a
// *permanentError if they never will be.
func (j *Join) meetNow(ctx context.Context, addr string) error {
	if !j.soonMember(ctx, j.n.ID()) {
		return errNotYet
	}
	self := j.n.SelfFor(addr)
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
	level := max(j.n.Level(), rules.OrFirst(m.Level)) // the node notes that of the map a moment later
	switch {
	case h.Node == j.n.ID():
		return nil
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
		return errNotYet // the next look shows whether the others count this node
	case h.Free:
		within, cancel := context.WithTimeout(ctx, joins)
		defer cancel()
		// It closes its connections when it joins, this one as well, so an error says little.
		err := core.CallJSON(within, mux, h.Node, addr, core.SvcInvite, Invitation{PeerAddr: self.PeerAddr(), Cluster: m.Cluster}, nil)
		return errors.Join(errNotYet, err)
	}
	return j.mergeWith(ctx, Invitation{PeerAddr: addr, Cluster: h.Cluster}, h, self)
}

// haveMet returns nil if another node with this cluster's ID is a member, and not one that was removed.
func (j *Join) haveMet(ctx context.Context, id, addr string) error {
	switch {
	case slices.Contains(j.n.Map().Gone, id):
		return never(true, "the node at %s was removed from the cluster: run CLUSTER RESET on it so that it can rejoin as a new node", addr)
	case !j.soonMember(ctx, id):
		return errNotYet
	}
	ctx, cancel := context.WithTimeout(ctx, mapComes)
	defer cancel()
	core.Poll(ctx, func() bool { return j.n.Mux.Up(id) || j.n.Stopping() }) // so that commands which follow find it
	return nil
}

// soonMember waits a moment until the map names a node, and reports whether it does.
func (j *Join) soonMember(ctx context.Context, id string) (named bool) {
	ctx, cancel := context.WithTimeout(ctx, mapComes)
	defer cancel()
	core.Poll(ctx, func() bool { named = j.n.Map().Nodes[id] != nil; return named || j.n.Stopping() })
	return named
}

// refusalOf returns why a node is there and doesn't speak with this one, as with another masterauth, nil if it may be away.
func refusalOf(err error) error {
	if errors.As(err, new(net.Error)) || errors.As(err, new(*peer.RemoteError)) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, peer.ErrTimeout) || errors.Is(err, peer.ErrClosed) || errors.Is(err, peer.ErrConnectionLost) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}
