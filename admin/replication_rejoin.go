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

// This file lets a plain-mode node rejoin its server after losing its disk. The original primary
// has no replicaof directive, so it would restart empty and accept writes on its own. To prevent
// that, the other nodes probe the missing member's client port
// (node/internal/membership/replacement.go), and the empty node becomes a replica of the caller. A
// new server that other machines can reach briefly delays its clients to wait for such a probe.

// Decides reports whether this server must still determine, with Decide, if it is a replica.
func (rp *Replication) Decides() bool {
	if rp.a.Node.Router.Cluster() || rp.a.Node.Router.Clustered() {
		return false
	}
	if at := rp.following(); at != nil {
		return at.ID == ""
	}
	return rp.a.Config.Current().ReplicaOf != "" || rp.mayBeLostMember()
}

// unjoined reports whether this server may be a member that has lost its disk and has yet to rejoin.
// It must not answer from its empty data set. That includes the time in which its primary cannot be
// reached, and so might be any kind of server.
func (rp *Replication) unjoined(at *fsm.Following) bool {
	return at.ID == "" && rp.a.upstream.empty.Load() && rp.a.Follower != nil && !rp.a.Follower.Status().Foreign
}

// Independent reports whether Decide has finished, and this server follows no other.
func (rp *Replication) Independent() bool {
	return rp.a.upstream.known.Load() && rp.following() == nil
}

// mayBeLostMember reports whether this is an unused server that other machines can reach.
func (rp *Replication) mayBeLostMember() bool {
	s := rp.a.Config.Current()
	hasPassword := s.RequirePass != "" || rp.a.Users != nil && !rp.a.Users.Default().Rules().NoPass()
	return s.ReplicaOf == "" && rp.unused() && !s.LoopbackOnly() && (!s.ProtectedMode || hasPassword)
}

// Decide applies the replicaof directive, or waits until the deadline for another node's probe.
func (rp *Replication) Decide(ctx context.Context, until time.Time) {
	rp.FollowConfigured()
	for rp.mayBeLostMember() && rp.following() == nil && time.Now().Before(until) && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	if rp.following() != nil {
		rp.a.upstream.empty.Store(!rp.a.Node.Router.Clustered() && (rp.empty() || rp.a.Node.Replacement.Unserved()))
	} else if err := rp.a.Node.Replacement.NoteServed(); err != nil {
		rp.a.Warn("this server will still count as new at its next start", "error", err)
	}
}

// unused reports whether the server is new and no client has ever written to it. Being empty is not
// enough, because a cache that is in use may be empty too. It is not necessary either: a member
// whose data directory was deleted loads the outdated dump.rdb that it has left beside that
// directory.
func (rp *Replication) unused() bool {
	g := rp.a.Node.Router.Local(0)
	if g == nil || !rp.a.Node.Replacement.Unserved() || !rp.empty() && !rp.a.Node.Loaded().FromNode {
		return false
	}
	_, changes := g.Startup.Changes()
	return changes == 0
}

// Missed handles a probe from the server at host and port, which is missing a member at this node's
// address. An unused server becomes its replica. A server that is in use returns an error, and one
// that is already a member or a replica ignores the probe.
func (rp *Replication) Missed(clients *transport.Server, host string, port int) error {
	if rp.a.Node.Router.Cluster() || rp.a.Node.Router.Clustered() || rp.following() != nil || rp.a.Node.Startup.Loading() {
		return nil
	}
	if !rp.unused() {
		return errors.New(node.OwnData)
	}
	step, err := rp.followOp(host, port)
	if err != nil {
		return err
	}
	clients.Hold()
	defer clients.Release()
	return rp.a.Node.Replication.Outside("", func() error {
		if rp.a.Node.Router.Clustered() || rp.following() != nil {
			return nil // A concurrent probe was handled first.
		}
		// This no-op is a barrier: once it commits, earlier client writes are in the log too.
		if err := rp.follow(fsm.FollowNobody()); err != nil {
			return err
		}
		if !rp.unused() {
			return errors.New(node.OwnData)
		}
		rp.a.Warn("another server is missing a member at this address: this new server becomes its replica", "server", net.JoinHostPort(host, strconv.Itoa(port)))
		rp.a.upstream.empty.Store(true)
		return rp.follow(step)
	})
}
