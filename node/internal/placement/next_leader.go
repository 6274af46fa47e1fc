package placement

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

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

// ErrNotVoterYet: the node that is to lead is a learner, and is about to get its vote.
var ErrNotVoterYet = errors.New("the target node is not a voter yet")

// letVote has a learner get its vote in order to lead. It returns nil if the node votes already.
func (ld *Leadership) letVote(members []raft.Server, id string, term uint64) error {
	for _, s := range members {
		if string(s.ID) == id && s.Suffrage == raft.Voter {
			return nil
		}
	}
	ld.next.set(id, term)
	ld.n.Wake()
	return ErrNotVoterYet
}

// NextLeader returns the node that should lead the first shard, which this node leads in the given
// term. That is this node, unless a transfer to a learner is pending.
func (ld *Leadership) NextLeader(term uint64) string { return ld.next.of(term, ld.n.ID()) }
