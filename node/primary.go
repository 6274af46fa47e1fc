package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// REPLICAOF between nodes that are one server: NO ONE has a node lead, and the address of another member has it follow that
// one. Leadership moves with all that was acknowledged, so there never are two primaries, whoever asks for it.
//
// A node that doesn't vote gets its vote first. The leader does that in its usual steps (votes.go), once it knows who is to
// lead next.

// successor is the node that is to lead next. Safe for concurrent use.
type successor struct {
	mu    sync.Mutex
	node  string
	term  uint64 // of this node's leadership, with which the choice ends
	until time.Time
}

// choiceLife is how long a choice holds: the node asks again as long as it wants to lead.
const choiceLife = 2 * time.Second

func (s *successor) set(id string, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node, s.term, s.until = id, term, time.Now().Add(choiceLife)
}

// of returns the node that is to lead the one group, of which self is the leader since a term.
func (s *successor) of(term uint64, self string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == "" || s.term != term || time.Now().After(s.until) {
		return self
	}
	return s.node
}

// errVoteFirst: the node that is to lead is a learner, and is about to get its vote.
var errVoteFirst = errors.New("the target node is not a voter yet")

// letVote has a learner get its vote in order to lead. It returns nil if the node votes already.
func (ld *Leadership) letVote(members []raft.Server, id string, term uint64) error {
	for _, s := range members {
		if string(s.ID) == id && s.Suffrage == raft.Voter {
			return nil
		}
	}
	ld.next.set(id, term)
	ld.n.poke()
	return errVoteFirst
}

// Outside calls f, unless this node belongs to a cluster: then it returns ErrMember. It joins none meanwhile.
func (r *Replication) Outside(cluster string, f func() error) error {
	defer r.n.alterMembership()()
	if cluster != "" && r.n.advertisedCluster() == cluster {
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
		if r.entrusted() && f.Leader() == nil { // it may have been stopped a moment ago, and still count as the leader before
			if err := r.goAlone(ctx, true); !errors.Is(err, ErrNoPrimary) {
				return err
			}
		}
		err := errors.New("the control group has not moved yet")
		if f.Here() == nil {
			if err = r.leadership.giveLead(ctx, r.n.ID()); err == errTaking || errors.Is(err, errVoteFirst) || f.Leader() != nil && r.n.mux.Up(f.Leader().ID) {
				heard = time.Now()
			}
		} else {
			heard = time.Now()
			r.n.poke()
		}
		r.n.log.Debug("this node is not the primary yet", "reason", err)
		if time.Since(heard) > r.n.opt.NodeTimeout {
			return ErrNoPrimary
		}
		select {
		case <-r.n.stop:
			return errors.New("the node is stopping")
		case <-ctx.Done():
			return errors.Join(ErrNoPrimary, err)
		case <-time.After(failoverAgain / 2):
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
	return c.Serving() != 0 || votesOf(c) > 2
}

// FollowMember has this node be the replica of another member, which leads from then on if this one did.
func (r *Replication) FollowMember(ctx context.Context, id string) error {
	if f := r.forwarder.Group(); f != nil && f.Here() != nil {
		for f.Here() != nil {
			if err := r.leadership.giveLead(ctx, id); err != nil && ctx.Err() != nil {
				return err
			}
			select {
			case <-r.n.stop:
				return errors.New("the node is stopping")
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(failoverAgain / 2):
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
		err := r.n.change(ctx, slots.Change{Address: &next})
		if err == nil || slots.StaleTerm(err) != nil {
			return err
		}
		select {
		case <-r.n.stop:
			return err
		case <-ctx.Done():
			return err
		case <-time.After(failoverAgain):
		}
	}
}

// nextLeader returns the node that should lead the first shard, which this node leads in the given
// term. That is this node, unless a transfer to a learner is pending.
func (ld *Leadership) nextLeader(term uint64) string { return ld.next.of(term, ld.n.ID()) }
