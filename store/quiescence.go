package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file reduces the heartbeats of quiescent ("calm") groups. On a leader, the Raft library
// sends each member a heartbeat every 30 to 60 ms, and the commit index about half as often. On a
// node with many idle groups, these messages would be most of the load. An idle group needs far
// fewer, because a follower probes its leader when a heartbeat is overdue (silence.go).
//
// A group becomes quiescent when no entry has been written for calmAfter, and all members respond
// and have the whole log. The leader's failure detector then triggers the heartbeats, at the same
// time for all groups of the process, so that they are sent together (transport/peer/heartbeats.go). A
// new entry, or a member that fails to respond or lacks entries, ends quiescence immediately,
// before the library reads its timeouts again.
//
// A member that has been unreachable for awayAfter is ignored. Otherwise, one failed machine would
// keep all of its groups active on the other nodes. Its return ends quiescence.

const (
	calmAfter = time.Second     // idle time before a group becomes quiescent
	calmBeat  = time.Second     // longest heartbeat interval while quiescent
	awayAfter = 3 * time.Second // silence after which a member is ignored
	// calmCommitTimeout, or up to twice that, is the interval at which a quiescent leader repeats
	// the commit index. A member needs it again after its replica was reopened.
	calmCommitTimeout = 2 * time.Second
)

// calm is the quiescence state of a leader. It is safe for concurrent use.
type calm struct {
	on     atomic.Bool                            // changes with the timeouts, under raftTimers.mu
	active atomic.Bool                            // there was activity since the last check
	away   atomic.Pointer[map[raft.ServerID]bool] // unreachable members, or nil; the map is immutable

	mu        sync.Mutex
	statuses  map[string]Status // cached by LastStatuses in this quiescent period, or nil
	fetchedAt time.Time
}

// calmPause returns the heartbeat interval of a quiescent group, given the limit on silence.
func calmPause(limit time.Duration) time.Duration { return min(limit/(silenceSteps+1), calmBeat) }

// Hears reports whether a member has responded to this leader's recent heartbeats, which saves the
// caller a ping of that member's node. It returns false unless heartbeats are infrequent because
// the group is quiescent or large (crowd.go).
func (r *Replica) Hears(member string) bool {
	pause := r.crowdPause()
	if pause == 0 && r.timers.calm.on.Load() {
		pause = calmPause(r.silenceLimit())
	}
	return pause > 0 && r.contacts.within(raft.ServerID(member), pause+r.opt.Timeout)
}

func (c *calm) isAway(id raft.ServerID) bool {
	away := c.away.Load()
	return away != nil && (*away)[id]
}

// tried ends quiescence if a request to a member shows that it has failed, has returned, or lacks
// entries (behind).
func (c *calm) tried(t *raftTimers, id raft.ServerID, err error, behind bool) {
	if away := c.isAway(id); away && err == nil || !away && (err != nil || behind) {
		t.stir()
	}
}

func (c *calm) clearStatuses() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.statuses = nil
}

// calmStatusTTL is how long LastStatuses caches its result.
const calmStatusTTL = 5 * time.Second

// LastStatuses is like Statuses, but only for the other voters. It serves the periodic check of
// each group's redundancy. The result is cached while the group is quiescent, because a voter that
// failed or fell behind would end quiescence.
func (r *Replica) LastStatuses() map[string]Status {
	c := &r.timers.calm
	if !c.on.Load() {
		return r.votersStatuses()
	}
	c.mu.Lock()
	known, fresh := c.statuses, time.Since(c.fetchedAt) < calmStatusTTL
	c.mu.Unlock()
	if known != nil && fresh {
		return known
	}
	known = r.votersStatuses()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.statuses, c.fetchedAt = known, time.Now(); !c.on.Load() {
		c.statuses = nil
	}
	return known
}

func (r *Replica) votersStatuses() map[string]Status {
	others, _ := r.voters()
	return r.statusesOf(others)
}

// quiesce makes this leader's group quiescent, with pause as its heartbeat interval.
func (t *raftTimers) quiesce(pause time.Duration) {
	t.calm.clearStatuses()
	t.change(func(c *raft.Config) {
		if t.known == t.self { // This replica is still the known leader.
			t.calm.on.Store(true)
			// The library sends its own heartbeat after a tenth of HeartbeatTimeout, so with 15
			// pauses, the failure detector's comes first. But the library also retries an
			// unreachable member only after half of that timeout. If there is one, a shorter
			// timeout lets it notice that member's return soon.
			c.HeartbeatTimeout, c.CommitTimeout = 15*pause, calmCommitTimeout
			if t.calm.away.Load() != nil {
				c.HeartbeatTimeout = 4 * pause
			}
		}
	})
	if t.calm.active.Load() { // There was concurrent activity.
		t.stir()
	}
}

// stir records activity. If the group is quiescent, it restores the normal timeouts.
func (t *raftTimers) stir() {
	t.calm.active.Store(true)
	if !t.calm.on.Load() {
		return
	}
	t.mu.Lock()
	c := t.lib.Config()
	if c.CommitTimeout = t.commit; t.known == t.self {
		c.HeartbeatTimeout = t.election
	}
	t.lib.SetConfig(c)
	t.calm.on.Store(false) // Last, because a concurrent call returns as soon as it sees this.
	t.mu.Unlock()
	t.sendHeartbeats()
	t.noteLost() // Wake the failure detector, which has planned a long pause.
}

func (t *raftTimers) sendHeartbeats() { t.lib.SendHeartbeats() }
