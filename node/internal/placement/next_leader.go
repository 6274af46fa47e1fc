package placement

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file lets a requested failover target a learner. In plain (non-cluster) mode, every node has
// a replica of the first shard, but at most five vote, and only a voter can become the leader. The
// leader therefore records the target, so that Placement.ReconcileVoters promotes it. A repeated
// request then transfers the leadership.

// successor is the designated next leader. It is safe for concurrent use.
type successor struct {
	mu    sync.Mutex
	node  string
	term  uint64 // The designation is valid only in this term.
	until time.Time
}

// choiceLife is how long a designation is valid. The node repeats its request while it wants to
// lead.
const choiceLife = 2 * time.Second

func (s *successor) set(id string, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node, s.term, s.until = id, term, time.Now().Add(choiceLife)
}

// of returns the designated leader for a term, or self if there is none.
func (s *successor) of(term uint64, self string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == "" || s.term != term || time.Now().After(s.until) {
		return self
	}
	return s.node
}

// ErrNotVoterYet means that the target of a transfer is a learner that is about to be promoted.
var ErrNotVoterYet = errors.New("the target node is not a voter yet")

// letVote returns nil if the node is a voter. Otherwise, it requests the node's promotion, but only
// once that could lead: until the transfer, a pair needs both nodes.
func (ld *Leadership) letVote(ctx context.Context, g *store.Group, node *slots.Node) error {
	for _, s := range g.Members() {
		if string(s.ID) == node.ID && s.Suffrage == raft.Voter {
			return nil
		}
	}
	if err := g.CanLead(ctx, node.ID, node.PeerAddr()); err != nil {
		return err
	}
	ld.next.set(node.ID, g.Serving())
	ld.n.Wake()
	return ErrNotVoterYet
}

// NextLeader returns the node that should lead the first shard, which this node leads in the given
// term. That is this node, unless a transfer to a learner is pending.
func (ld *Leadership) NextLeader(term uint64) string { return ld.next.of(term, ld.n.ID()) }
