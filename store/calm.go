package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A leader's library sends each member a heartbeat every 30 to 60 ms, and looks twice as rarely whether the member has yet to hear
// what is committed. With many groups on a machine, most of which have nothing to do, that would be most of what they cost. Followers
// probe a leader that misses one (silence.go), so a group in which nothing happens needs few heartbeats.
//
// A group is calm when for a while no entry was written, and all members have answered and have the whole log. Then its leader's
// failure detector has the heartbeats sent, at the same moments as those of all other groups in the process: they travel together
// (transport/peer/beats.go). The first entry, and a member that doesn't answer or lacks something, ends the calm at once, before the
// library looks at its timers again.
//
// A member that has been away for some seconds doesn't keep the group from being calm, or a machine that fails would have the others work
// for each of its groups. When it is back the calm ends.

const (
	calmAfter = time.Second     // without anything new
	calmBeat  = time.Second     // between two heartbeats at the most
	awayAfter = 3 * time.Second // without an answer
	calmNews  = 2 * time.Second // until a member hears the commit index again, or up to twice that: its replica may have been opened anew
)

// calm is whether a leader's group is calm. Safe for concurrent use.
type calm struct {
	on      atomic.Bool
	stirred atomic.Bool                            // something has happened since the last look
	away    atomic.Pointer[map[raft.ServerID]bool] // members that are; never changed; nil: none

	mu    sync.Mutex
	known map[string]Status // what the members have said since it began; nil: they weren't asked
	asked time.Time
}

// calmPause returns the pause between the heartbeats of a calm group, given how long a leader may be silent.
func calmPause(limit time.Duration) time.Duration { return min(limit/(silenceSteps+1), calmBeat) }

// Hears reports whether a member answers the rare heartbeats of a group that is led from here, and calm or a crowd.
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

// tried notes what has come of a message to a member: behind says that it lacks entries.
func (c *calm) tried(t *raftTimers, id raft.ServerID, err error, behind bool) {
	if away := c.isAway(id); away && err == nil || !away && (err != nil || behind) {
		t.stir()
	}
}

func (c *calm) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known = nil
}

// calmAnswers is how long an answer of a calm group's members counts.
const calmAnswers = 5 * time.Second

// LastStatuses is Statuses for the voters. While the group is calm nobody is asked again for some seconds: who answered then answers heartbeats and has
// the whole log, or it wouldn't be.
func (r *Replica) LastStatuses() map[string]Status {
	c := &r.timers.calm
	if !c.on.Load() {
		return r.votersStatuses()
	}
	c.mu.Lock()
	known, fresh := c.known, time.Since(c.asked) < calmAnswers
	c.mu.Unlock()
	if known != nil && fresh {
		return known
	}
	known = r.votersStatuses()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known, c.asked = known, time.Now(); !c.on.Load() {
		c.known = nil
	}
	return known
}

func (r *Replica) votersStatuses() map[string]Status {
	others, _ := r.voters()
	return r.statusesOf(others)
}

// rest makes the group of this leader a calm one, with such a pause between its heartbeats.
func (t *raftTimers) rest(pause time.Duration) {
	t.calm.forget()
	t.calm.on.Store(true)
	t.change(func(c *raft.Config) {
		if t.known == t.self {
			// The library sends heartbeats at a tenth of it by itself, which is too late to happen, and tries a member that doesn't
			// answer again after a half of it.
			c.HeartbeatTimeout, c.CommitTimeout = 15*pause, calmNews
			if t.calm.away.Load() != nil {
				c.HeartbeatTimeout = 4 * pause
			}
		}
	})
	if t.calm.stirred.Load() { // meanwhile
		t.stir()
	}
}

// stir ends the calm, if there is one.
func (t *raftTimers) stir() {
	t.calm.stirred.Store(true)
	if !t.calm.on.Load() {
		return
	}
	t.change(func(c *raft.Config) {
		if c.CommitTimeout = t.commit; t.known == t.self {
			c.HeartbeatTimeout = t.election
		}
	})
	t.calm.on.Store(false)
	t.beat()
	t.noteLost() // The failure detector has planned a long pause.
}

// beat has a leader send heartbeats now.
func (t *raftTimers) beat() { t.lib.SendHeartbeats() }
