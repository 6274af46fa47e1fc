package admin

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// A server in plain mode that has lost its disk comes back empty. The configuration of the first primary names nobody to follow, so
// it would take writes by itself. The other nodes call it at its port for clients (node/internal/membership/replacement.go), and it follows the one that calls.
// Clients of a new server wait a moment for that, where other machines can reach it.

// Decides reports whether this server has yet to find out whom it follows.
func (rp *Replication) Decides() bool {
	return !rp.a.Node.Router.Cluster() && !rp.a.Node.Router.Clustered() && rp.following() == nil && (rp.a.Config.Current().ReplicaOf != "" || rp.mayBeCalled())
}

// mayBeCalled reports whether this is a new server that others can reach.
func (rp *Replication) mayBeCalled() bool {
	s := rp.a.Config.Current()
	return s.ReplicaOf == "" && rp.unused() && !s.LoopbackOnly() && (!s.ProtectedMode || s.RequirePass != "")
}

// Decide follows the server that the configuration names, or waits for a call until the given moment.
func (rp *Replication) Decide(ctx context.Context, until time.Time) {
	rp.FollowConfigured()
	for rp.mayBeCalled() && rp.following() == nil && time.Now().Before(until) && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	if rp.following() == nil {
		if err := rp.a.Node.Replacement.NoteServed(); err != nil {
			rp.a.Warn("this server will still count as new at its next start", "error", err)
		}
	}
}

// unused reports whether no client has ever changed anything here. A server that is only empty, as a cache may be, belongs to somebody.
func (rp *Replication) unused() bool {
	g := rp.a.Node.Router.Local(0)
	if g == nil || !rp.a.Node.Replacement.Unserved() || !rp.empty() {
		return false
	}
	_, changes := g.Startup.Changes()
	return changes == 0
}

// Missed has this server follow the one at an address, which misses a member here. One that is in use, or belongs to others, goes on.
func (rp *Replication) Missed(clients *transport.Server, host string, port int) error {
	if rp.a.Node.Router.Cluster() || rp.a.Node.Router.Clustered() || rp.following() != nil || rp.a.Node.Startup.Loading() {
		return nil
	}
	if !rp.unused() {
		return errors.New(node.OwnData)
	}
	step, err := rp.followStep(host, port)
	if err != nil {
		return err
	}
	clients.Hold()
	defer clients.Release()
	return rp.a.Node.Replication.Outside("", func() error {
		if rp.a.Node.Router.Clustered() || rp.following() != nil {
			return nil // another one has called at the same time
		}
		// What clients have sent before is in the log when this is.
		if err := rp.follow(fsm.FollowNobody()); err != nil {
			return err
		}
		if !rp.unused() {
			return errors.New(node.OwnData)
		}
		rp.a.Warn("another server is missing a member at this address: this new server becomes its replica", "server", net.JoinHostPort(host, strconv.Itoa(port)))
		return rp.follow(step)
	})
}
