package membership

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/slots"
)

// In plain (non-cluster) mode, the nodes that share a Raft group form one server, and its leader is
// the primary. Between these nodes, REPLICAOF NO ONE makes a node the leader, and REPLICAOF with
// another member's address makes it a follower. Both use Raft leadership transfers, so no
// acknowledged write is lost and there are never two primaries.
//
// A learner is promoted to voter first. The leader does that in its normal reconciliation
// (Placement.ReconcileVoters) once a request has named that learner as the next leader.

// Outside calls f while preventing changes of membership. f makes this server replicate one outside
// it, and cluster is the cluster ID of that one, or "" if it is unknown or has none. If this node
// has joined that cluster in the meantime, Outside returns ErrMember instead, because the two now
// share a log and f would make the server replicate itself.
func (r *Replication) Outside(cluster string, f func() error) error {
	defer r.n.LockMembership()()
	if cluster != "" && r.n.AdvertisedCluster() == cluster {
		return ErrMember
	}
	return f()
}

// ErrNoPrimary means that leadership cannot be transferred because no leader responds.
var ErrNoPrimary = errors.New("the primary does not respond")

// Lead implements REPLICAOF NO ONE. It makes this node the primary without losing acknowledged
// writes, and gives up once no leader has responded for the node timeout. After ErrNoPrimary,
// nothing has changed.
func (r *Replication) Lead(ctx context.Context) error {
	f := r.forwarder.Group()
	if f == nil {
		return nil // The node is standalone.
	}
	heard := time.Now()
	for !r.leadsAll() {
		// In a pair of nodes, the replica has no vote and cannot be elected. A primary that shuts
		// down gracefully therefore gives it all writes and permits it to take over
		// (pair_handover.go). The replica then continues as a server of its own (goAlone). Check on
		// each attempt, because a primary that has just stopped may still appear as the leader.
		if r.mayTakeOver() && f.Leader() == nil {
			if err := r.goAlone(ctx, true); !errors.Is(err, ErrNoPrimary) {
				return err
			}
		}
		err := errors.New("the control group has not moved yet")
		if f.Here() == nil {
			err = r.leadership.RequestTransfer(ctx, r.n.ID())
			if leader := f.Leader(); err == placement.ErrTransferPending || errors.Is(err, placement.ErrNotVoterYet) || leader != nil && r.n.Mux.Up(leader.ID) {
				heard = time.Now()
			}
		} else {
			heard = time.Now()
			r.n.Wake()
		}
		r.n.Log.Debug("this node is not the primary yet", "reason", err)
		if time.Since(heard) > r.n.Options.NodeTimeout {
			return ErrNoPrimary
		}
		if !r.n.Sleep(ctx, placement.FailoverRetryDelay/2) {
			if r.n.Stopping() {
				return errors.New("the node is stopping")
			}
			return errors.Join(ErrNoPrimary, err)
		}
	}
	return r.beReplica(ctx, false)
}

// leadsAll reports whether this node leads and no longer depends on the old primary. In a pair of
// nodes, the control group (the Raft group that stores the slot map) has only one voter, so this
// node must lead that group too.
func (r *Replication) leadsAll() bool {
	c := r.n.Control()
	if r.forwarder.Here() == nil || c == nil {
		return false
	}
	return c.Serving() != 0 || core.VoterCount(c) > 2
}

// FollowMember makes this node a replica. If it leads, it first transfers leadership to the given
// member.
func (r *Replication) FollowMember(ctx context.Context, id string) error {
	if f := r.forwarder.Group(); f != nil && f.Here() != nil {
		for f.Here() != nil {
			if err := r.leadership.RequestTransfer(ctx, id); err != nil && ctx.Err() != nil {
				return err
			}
			if !r.n.Sleep(ctx, placement.FailoverRetryDelay/2) {
				if r.n.Stopping() {
					return errors.New("the node is stopping")
				}
				return ctx.Err()
			}
		}
	}
	return r.beReplica(ctx, true)
}

// beReplica records this node's role in the slot map (slots.Node.Replica). As in Redis, clients may
// not write through a node that has the replica role.
func (r *Replication) beReplica(ctx context.Context, is bool) error {
	for {
		self := r.n.Map().Nodes[r.n.ID()]
		if self == nil || self.Replica == is {
			return nil
		}
		next := *self
		next.Replica = is
		err := r.n.Propose(ctx, slots.Change{Address: &next})
		if err == nil || slots.StaleTerm(err) != nil {
			return err
		}
		if !r.n.Sleep(ctx, placement.FailoverRetryDelay) {
			return err
		}
	}
}
