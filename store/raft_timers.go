package store

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
)

// The library has one pace for two things: how long a leader may be silent, and how long an election may take. Its check of a
// configuration demands that a leader's lease is no longer than the heartbeat timeout, and that no longer than the election
// timeout. Here the first takes many seconds, as a busy machine is no failure, and the second a fraction of one. So the library's
// own timers run only while no leader is known, and the failure detector decides as long as there is one.
//
// Two other designs were turned down. With long timers for everything each split vote, each start of a cluster and each handover
// that fails would take as long as the silence. With short ones, and a goroutine that reports contact to the library in the
// leader's place, a process that has stood still for longer than that timer finds it run out before anybody can report it.

// Where processors are so busy that votes come later than the next election begins, no election would ever be won. So the time for
// one doubles with each that is lost. Without a majority none is begun: the library asks before whether it could be won.

// mostDoubled is how often it does: to 4.8 s at the usual pace.
const mostDoubled = 4

// never is a timer that doesn't run out.
const never = time.Duration(1 << 60)

// raftTimers are those of one running Raft. Safe for concurrent use.
type raftTimers struct {
	lib      raftaccess.Fields
	self     raft.ServerID
	election time.Duration
	commit   time.Duration // after which members hear what is committed, if nothing else does it
	calm     calm

	led    atomic.Uint64 // the last term that had a leader here
	leader atomic.Bool   // one is known

	mu    sync.Mutex    // held while conf changes
	known raft.ServerID // the leader for which it was set last; guarded by mu
	lost  chan struct{} // of one: no leader is known any more

	onLeader func() // see ReplicaOptions.OnLeaderKnown
}

func newRaftTimers(r *raft.Raft, self raft.ServerID, election time.Duration, onLeader func()) *raftTimers {
	t := &raftTimers{self: self, election: election, onLeader: onLeader, lost: make(chan struct{}, 1), lib: raftaccess.FieldsOf(r)}
	t.commit = t.lib.Config().CommitTimeout
	return t
}

// change changes the configuration. It takes the place of raft.ReloadConfig, whose check refuses what a leader goes by here.
func (t *raftTimers) change(edit func(*raft.Config)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.lib.Config()
	edit(&c)
	t.lib.SetConfig(c)
}

// observe is a filter function for raft.NewObserver that lets nothing through. The library's main loop calls it, so the timers
// are set before that looks at them in its new role.
func (t *raftTimers) observe(o *raft.Observation) bool {
	if e, ok := o.Data.(raft.LeaderObservation); ok {
		if o.Raft.State() == raft.Candidate {
			e.LeaderID = "" // one that was asked to stand hears the leader before it, and goes on standing
		}
		if t.leader.Store(e.LeaderID != ""); e.LeaderID != "" {
			t.led.Store(o.Raft.CurrentTerm())
		}
		t.follow(e.LeaderID)
		if e.LeaderID == "" {
			t.noteLost()
		}
		if t.onLeader != nil {
			t.onLeader()
		}
	}
	return false
}

// noteLost has the failure detector look at once.
func (t *raftTimers) noteLost() {
	select {
	case t.lost <- struct{}{}:
	default:
	}
}

// pace returns how long an election may take in a term.
func (t *raftTimers) pace(term uint64) time.Duration {
	led := t.led.Load()
	if led == 0 || term < led+2 { // the first election since there was a leader
		return t.election
	}
	return t.election << min(term-led-1, mostDoubled)
}

// adapt sets that pace while there is no leader.
func (t *raftTimers) adapt(term uint64) {
	pace := t.pace(term)
	t.change(func(c *raft.Config) {
		if !t.leader.Load() && c.ElectionTimeout != pace {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = pace, pace, pace
		}
	})
}

// follow sets the timers for a leader, "" for none. A leader keeps the short ones but for its lease: the pace of its heartbeats and
// the limit of a handover follow from them.
func (t *raftTimers) follow(leader raft.ServerID) {
	t.change(func(c *raft.Config) {
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = t.election, t.election, t.election, t.commit
		t.known = leader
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

// stand has a follower that knows no leader stand for election, unless it had contact within the election timeout. Its timer may
// be that of the time when there was a leader.
func (t *raftTimers) stand() { t.lib.WakeFollower() }
