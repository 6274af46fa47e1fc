package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
)

// The Raft library ties together how long a leader may be silent and how long an election may take:
// it requires lease timeout <= heartbeat timeout <= election timeout. Quorate tolerates many
// seconds of silence, because a busy machine has not failed, but elects in a fraction of a second.
// The library's timers therefore run only while no leader is known. Otherwise the failure detector
// decides.
//
// With long timeouts throughout, every split vote, cluster start and failed transfer would take as
// long as the tolerated silence. With short ones and a goroutine that reports contact on the
// leader's behalf, a paused process would find its timer expired before that goroutine could run.

// If processors are so busy that votes arrive after the next election has begun, no election
// succeeds. The timeout therefore doubles with each lost election. It does not grow while a
// majority is unreachable, because the pre-vote then prevents elections. On a slow disk, it also covers
// the writes of an election, and between distant voters its messages, so that the first one succeeds.

// electionTrips is how many round trips an election needs until the voters know its winner.
const electionTrips = 3

// electionWrites is how many writes an election needs in a row: the candidate's term and a voter's,
// each of which may have to wait for another write.
const electionWrites = 4

// maxDoublings limits the doublings, to 4.8 s with the default timeout.
const maxDoublings = 4

// never is a timeout that does not expire.
const never = time.Duration(1 << 60)

// raftTimers controls the timeouts of one Raft instance. It is safe for concurrent use.
type raftTimers struct {
	lib      raftaccess.Fields
	self     raft.ServerID
	election time.Duration
	commit   time.Duration // delay until members learn the commit index without a new entry
	calm     calm          // see quiescence.go
	first    uint64        // the term in which the replica was opened
	write    *atomic.Int64 // duration of the last write to the bolt file since a leader was known

	far    atomic.Int64  // the time for an election's messages, since a leader was known
	led    atomic.Uint64 // last term in which a leader was known
	leader atomic.Bool   // a leader is known

	mu    sync.Mutex    // serializes changes of the configuration
	known raft.ServerID // the leader for which the timeouts were last set; guarded by mu
	wake  chan struct{} // capacity 1; wakes the failure detector

	onLeader func() // see ReplicaOptions.OnLeaderKnown
}

func newRaftTimers(r *raft.Raft, self raft.ServerID, election time.Duration, write *atomic.Int64, onLeader func()) *raftTimers {
	t := &raftTimers{self: self, election: election, onLeader: onLeader, wake: make(chan struct{}, 1), lib: raftaccess.FieldsOf(r)}
	t.commit, t.first, t.write = t.lib.Config().CommitTimeout, r.CurrentTerm(), write
	return t
}

// change edits the library's configuration. See raftaccess.Fields.SetConfig.
func (t *raftTimers) change(edit func(*raft.Config)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.lib.Config()
	edit(&c)
	t.lib.SetConfig(c)
}

// observe is a filter for raft.NewObserver that rejects every observation. It runs on the library's
// main loop, so the timeouts are set before the loop reads them in its new role.
func (t *raftTimers) observe(o *raft.Observation) bool {
	if e, ok := o.Data.(raft.LeaderObservation); ok {
		if o.Raft.State() == raft.Candidate {
			e.LeaderID = "" // a candidate that hears from the old leader remains a candidate
		}
		if t.leader.Store(e.LeaderID != ""); e.LeaderID != "" {
			t.led.Store(o.Raft.CurrentTerm())
			t.write.Store(0)
			t.far.Store(0)
		}
		t.follow(e.LeaderID)
		t.noteLost()
		if t.onLeader != nil {
			t.onLeader()
		}
	}
	return false
}

// noteLost wakes the failure detector.
func (t *raftTimers) noteLost() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// pace returns how long an election may take in a term.
func (t *raftTimers) pace(term uint64) time.Duration {
	lost := term - min(term, max(t.led.Load(), t.first)+1)
	return max(electionTime(t.election, time.Duration(t.write.Load())), time.Duration(t.far.Load())) << min(lost, maxDoublings)
}

// allowFor extends the pace for voters at the given round trip. It does so in whole timeouts and never
// shortens it, because each change restarts the timer of a running election.
func (t *raftTimers) allowFor(trip time.Duration) {
	needed := min((electionTrips * trip).Truncate(t.election), t.election<<maxDoublings)
	t.far.Store(max(t.far.Load(), int64(needed)))
}

// allowTransfer sets the time limit of a leadership transfer to a replica at the given round trip. The
// entries in flight must reach it first. A leader's library uses the election timeout for nothing else.
func (t *raftTimers) allowTransfer(trip time.Duration) {
	t.change(func(c *raft.Config) {
		if t.known == t.self {
			c.ElectionTimeout = t.election + electionTrips*trip
		}
	})
}

// electionTime extends an election timeout for a disk on which a write takes the given time.
func electionTime(timeout, write time.Duration) time.Duration {
	return max(timeout, min(electionWrites*write, timeout<<maxDoublings))
}

// adapt sets the timeouts to the term's pace while no leader is known. The failure detector calls
// it before and during elections. It reports whether the timeouts have changed.
func (t *raftTimers) adapt(term uint64) (changed bool) {
	pace := t.pace(term)
	t.change(func(c *raft.Config) {
		if changed = !t.leader.Load() && c.ElectionTimeout != pace; changed {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = pace, pace, pace
		}
	})
	return changed
}

// follow sets the timeouts for the given leader, or for none if it is "". A leader keeps the short
// ones except for its lease, because they determine its heartbeat interval and the time limit of a
// leadership transfer.
func (t *raftTimers) follow(leader raft.ServerID) {
	t.change(func(c *raft.Config) {
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = t.election, t.election, t.election, t.commit
		t.known = leader
		// The timeouts above replace those of an idle group with fewer heartbeats (quiescence.go),
		// so that state ends.
		t.calm.on.Store(false)
		t.calm.away.Store(nil)
		switch leader {
		case "":
		case t.self:
			c.LeaderLeaseTimeout = never
		default:
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = never, never, never
		}
	})
}

// campaign makes a follower without a leader start an election, unless it had contact within the
// election timeout. It may still be waiting on the disabled timer from when it had a leader.
func (t *raftTimers) campaign() { t.lib.WakeFollower() }
