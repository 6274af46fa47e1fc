package store

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/ticks"
)

// The control group has every node of a cluster as a member, and five of them vote. The library treats all alike: while the group isn't calm its leader
// would send a thousand learners 20,000 heartbeats a second. No election depends on them, so in such a crowd they get theirs at a slow pace of their own,
// calm or not. Entries, and what is committed, reach them as soon as ever.

const (
	crowd     = 16                   // members, from which on a group is one
	crowdBeat = 3 * time.Millisecond // between two heartbeats to any of its learners, on average
)

// crowdPause returns the pause between two heartbeats to a learner, 0 if the group is no crowd.
func (r *Replica) crowdPause() time.Duration {
	n := len(r.members())
	if n < knob.Crowd.Of(crowd) {
		return 0
	}
	limit := r.silenceLimit()
	return max(calmPause(limit), min(time.Duration(n)*crowdBeat, limit/3).Truncate(calmBeat))
}

// learnerPause is crowdPause for a member, and 0 for one that votes.
func (r *Replica) learnerPause(id raft.ServerID) time.Duration {
	pause := r.crowdPause()
	if pause == 0 || slices.ContainsFunc(r.members(), func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID == id }) {
		return 0
	}
	return pause
}

// beatPause returns the longest pause between two heartbeats that this replica gets.
func (r *Replica) beatPause() time.Duration {
	return max(calmPause(r.silenceLimit()), r.learnerPause(r.id))
}

// awaitBeat waits until a member is to get a heartbeat. False: this replica doesn't lead in that term any more.
func (r *Replica) awaitBeat(id raft.ServerID, term uint64) bool {
	if r.Serving() == 0 {
		return true
	}
	pause := r.learnerPause(id)
	if pause == 0 {
		return true
	}
	select {
	case <-r.stop:
		return false
	case <-ticks.After(pause):
		return r.leads(term)
	}
}
