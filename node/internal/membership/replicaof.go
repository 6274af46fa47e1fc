package membership

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/slots"
)

// REPLICAOF between nodes that are one server: NO ONE has a node lead, and the address of another member has it follow that
// one. Leadership moves with all that was acknowledged, so there never are two primaries, whoever asks for it.
//
// A node that doesn't vote gets its vote first. The leader does that in its usual steps (votes.go), once it knows who is to
// lead next.

// Outside calls f, unless this node belongs to a cluster: then it returns ErrMember. It joins none meanwhile.
func (r *Replication) Outside(cluster string, f func() error) error {
	defer r.n.LockMembership()()
	if cluster != "" && r.n.AdvertisedCluster() == cluster {
		return ErrMember
	}
	return f()
}

// ErrNoPrimary says that leadership can't move here, because nobody has it who answers.
var ErrNoPrimary = errors.New("the primary does not respond")

// Lead has this node lead the others from now on, with all that was acknowledged. After ErrNoPrimary nothing has changed.
func (r *Replication) Lead(ctx context.Context) error {
	f := r.forwarder.Group()
	if f == nil {
		return nil // it is alone
	}
	heard := time.Now()
	for !r.leadsAll() {
		if r.mayTakeOver() && f.Leader() == nil { // it may have been stopped a moment ago, and still count as the leader before
			if err := r.goAlone(ctx, true); !errors.Is(err, ErrNoPrimary) {
				return err
			}
		}
		err := errors.New("the control group has not moved yet")
		if f.Here() == nil {
			if err = r.leadership.RequestTransfer(ctx, r.n.ID()); err == placement.ErrTransferPending || errors.Is(err, placement.ErrNotVoterYet) || f.Leader() != nil && r.n.Mux.Up(f.Leader().ID) {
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

// leadsAll reports whether this node leads, and needs no node for it that was needed before: in a pair also the control
// group moves.
func (r *Replication) leadsAll() bool {
	c := r.n.Control()
	if r.forwarder.Here() == nil || c == nil {
		return false
	}
	return c.Serving() != 0 || core.VoterCount(c) > 2
}

// FollowMember has this node be the replica of another member, which leads from then on if this one did.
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

// beReplica enters into the map whether this node is a replica: see slots.Node.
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
