package store

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/slots"
)

// The failure detector decides when silence means failure. A follower whose leader has been silent
// for too long (silence.go) forgets that leader and campaigns. A leader that has not heard from a
// majority for as long steps down. The exit of a process is detected much sooner, because its
// connections close; see Succeed.
//
// A follower that misses a heartbeat also probes the leader, so a leader that has restarted or
// stepped down is replaced without waiting for the timeout.
//
// Only the time during which this process was running counts (RunningClock), so a process that was
// paused does not suspect its peers.
//
// The detector replaces the timers of the Raft library while a leader is known (raft_timers.go). It
// also sends the less frequent heartbeats of an idle group, which is called quiescent or calm
// (quiescence.go).

// silenceSteps is the least number of heartbeats that fit into the configured limit on silence.
const silenceSteps = 8

// maxCheckInterval limits the interval between a leader's checks while its group is active.
const maxCheckInterval = 250 * time.Millisecond

// contacts records which members have responded to this leader. The zero value is ready for
// concurrent use.
type contacts struct {
	mu   sync.Mutex
	ids  map[raft.ServerID]bool      // members that have responded since the last take
	last map[raft.ServerID]time.Time // when take last returned each member
}

func (c *contacts) add(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ids == nil {
		c.ids = map[raft.ServerID]bool{}
	}
	c.ids[id] = true
}

// take returns the members that have responded since the previous call.
func (c *contacts) take() map[raft.ServerID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids, now := c.ids, time.Now()
	if c.ids = nil; c.last == nil {
		c.last = map[raft.ServerID]time.Time{}
	}
	maps.DeleteFunc(c.last, func(_ raft.ServerID, at time.Time) bool { return now.Sub(at) > time.Minute })
	for id := range ids {
		c.last[id] = now
	}
	return ids
}

// within reports whether a member has responded in the last d.
func (c *contacts) within(id raft.ServerID, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ids[id] || time.Since(c.last[id]) < d
}

// failureDetector tracks how long a replica's peers have been silent. Only its own goroutine uses
// it.
type failureDetector struct {
	r     *Replica
	own   ownTransport
	clock RunningClock

	leader        raft.ServerID                   // at the last check, or ""
	term          uint64                          // at the last check
	known         raft.ServerID                   // the last leader that was known
	suspect       bool                            // the next heartbeat counts as overdue; see Doubt
	probed        bool                            // the leader was probed since the last contact
	silent        map[raft.ServerID]time.Duration // on a leader: each voter's silence
	contact       time.Time                       // on a follower: last contact with the leader
	quiet         time.Duration                   // time since contact, or time without a leader
	campaignAfter time.Duration                   // randomized election timeout; 0 until chosen
	deposed       chan uint64                     // terms whose leader denies leading; capacity 1
	last          uint64                          // index of this leader's last entry
	idle          time.Duration                   // time without activity; see quiescence.go
	away          map[raft.ServerID]time.Duration // like silent, but including learners
}

// run repeats check until the replica is closed.
func (d *failureDetector) run() {
	defer d.r.wg.Done()
	for {
		limit := d.r.silenceLimit()
		pause := d.pause(limit)
		select {
		case <-d.r.stop:
			return
		case term := <-d.deposed:
			if _, leader := d.r.raft.LeaderWithID(); term == d.term && leader == d.leader {
				d.r.log.Info("the leader has stepped down", "leader", leader)
				d.r.succeed(context.Background(), leader)
			}
			continue
		case <-d.r.timers.wake:
		case <-time.After(pause):
		}
		d.clock.Longest = pause + d.r.opt.Timeout/4
		passed, _ := d.clock.Passed(time.Now())
		d.check(passed, limit)
	}
}

// pause returns the time until the next check. A follower sleeps until a heartbeat would be overdue.
func (d *failureDetector) pause(limit time.Duration) time.Duration {
	short := d.r.opt.Timeout / 4
	usual := max(short, min(limit/(4*silenceSteps), maxCheckInterval))
	switch {
	case d.leader == "":
		return ticks.Until(short)
	case d.leader != d.r.id && d.suspect:
		return short
	case d.leader != d.r.id:
		return max(short, min(d.r.overdueAfter(d.contact)-d.quiet, limit/4))
	case d.r.alone():
		return ticks.Until(time.Second)
	case !d.r.timers.calm.on.Load():
		return ticks.Until(usual)
	}
	return ticks.Until(max(usual, calmPause(limit)))
}

// check runs the check for the replica's current role. passed is the running time since the
// previous check, and limit is the configured limit on silence.
func (d *failureDetector) check(passed, limit time.Duration) {
	r := d.r
	_, leader := r.raft.LeaderWithID()
	if term := r.raft.CurrentTerm(); leader != d.leader || term != d.term {
		r.noteLeaderChange(d.leader, leader)
		d.leader, d.term, d.quiet, d.silent, d.campaignAfter, d.idle, d.away = leader, term, 0, map[raft.ServerID]time.Duration{}, 0, 0, nil
		r.progress.committed.Store(r.raft.CommitIndex())
		passed = 0
	}
	if leader != "" && leader != d.known {
		if d.known != "" && r.opt.OnReplaced != nil {
			r.opt.OnReplaced(slots.NodeOf(string(d.known)))
		}
		d.known = leader
	}
	if leader == "" {
		r.timers.allowFor(r.farthestVoter())
	}
	// Lag works by sampling. Call it in every role, so that it is up to date even on a follower
	// that nobody reads from.
	switch lag := r.Lag(); {
	case r.raft.State() == raft.Leader && r.resigned(d.term):
		r.forgetLeader(d.own, d.term)
	case r.raft.State() == raft.Leader:
		if lag >= r.stallLimit() && r.opt.OnStalled != nil {
			r.opt.OnStalled(r)
		}
		r.eachFlow(func(f *flow) { f.measureLag() })
		d.checkQuorum(passed, limit)
	case r.raft.State() != raft.Follower:
		d.quiet = 0 // The library retries elections automatically.
		if leader != "" && r.raft.State() == raft.Candidate {
			r.forgetLeader(d.own, d.term) // While it knows a leader, it refuses to vote.
		}
		if r.timers.adapt(d.term) {
			r.timers.lib.WakeFollower() // The running election gets the new timeout.
		}
	case leader == "":
		d.quiet += passed
		if d.campaignAfter == 0 {
			r.timers.adapt(d.term)
			pace := r.timers.pace(d.term)
			d.campaignAfter = pace + rand.N(pace)
		}
		if d.quiet > d.campaignAfter {
			d.quiet, d.campaignAfter = 0, 0
			r.timers.campaign()
		}
	default:
		d.checkLeader(passed)
	}
}

// checkLeader probes a leader whose heartbeat is overdue, and replaces one that has failed.
func (d *failureDetector) checkLeader(passed time.Duration) {
	r := d.r
	addr, _ := r.leader()
	links, watched := r.trans.(linkWatcher)
	cutOff := func() bool { return watched && r.failsOverFast() && links.Unreachable(d.leader, addr) }
	d.quiet += passed
	if contact := r.raft.LastContact(); contact != d.contact {
		d.contact, d.quiet = contact, min(passed, max(time.Since(contact), 0))
		// A heartbeat does not clear the suspicion if the leader was probed and is still
		// unreachable, because a leader that cannot receive may still send.
		d.suspect, d.probed = d.probed && cutOff(), false
	}
	d.suspect = r.doubted.Swap(false) || d.suspect
	overdue := r.overdueAfter(d.contact)
	if d.suspect {
		overdue = 0
	}
	if d.quiet < overdue {
		return
	}
	d.askLeader()
	d.probed = true
	if watched && links.ReceivingFrom(d.leader, d.quiet) {
		// A transfer from the leader is making progress, and may be delaying its heartbeats.
		d.quiet = 0
	}
	unreachable := d.quiet >= overdue+probeTime && cutOff()
	if unreachable || d.quiet >= r.tolerance() {
		r.log.Warn("no heartbeat from the leader", "leader", d.leader, "for", d.quiet.Round(time.Millisecond), "unreachable", unreachable)
		r.succeed(context.Background(), d.leader) // ends within an election's time
	}
}

// leaderAsker is a transport that can ask a peer whether it still leads. answer is called once,
// from any goroutine, and must not block.
type leaderAsker interface {
	AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(leads bool, err error))
}

// Doubt makes a follower probe its leader immediately. Call it if their connection has broken, but
// the leader's process is still running or has restarted.
func (r *Replica) Doubt() {
	r.doubted.Store(true)
	r.timers.noteLost()
}

// askLeader probes the leader asynchronously, and signals d.deposed if it no longer leads.
func (d *failureDetector) askLeader() {
	t, ok := d.r.trans.(leaderAsker)
	addr, leader := d.r.leader()
	if !ok || leader == "" || leader != d.leader {
		return
	}
	term := d.term
	t.AskLeads(leader, addr, d.r.opt.Timeout, func(leads bool, err error) {
		if err == nil && !leads || errors.Is(err, syscall.ECONNREFUSED) { // Or its process has ended.
			select {
			case d.deposed <- term:
			default:
			}
		}
	})
}

// checkQuorum makes this leader step down if it has not heard from a majority for too long.
func (d *failureDetector) checkQuorum(passed, limit time.Duration) {
	r := d.r
	answered := r.contacts.take()
	d.checkQuiescence(passed, limit, answered)
	others, need := r.voters()
	links, watched := r.trans.(linkWatcher)
	limit = r.tolerance() // Fast failover may shorten the configured limit.
	for _, s := range others {
		// A voter that is about to stop still answers, but no entry relies on it any more (absent.go).
		absent := r.opt.Absent != nil && r.opt.Absent(slots.NodeOf(string(s.ID)))
		if d.silent[s.ID] += passed; !absent && (answered[s.ID] || watched && links.SendingTo(s.ID, s.Address, passed)) {
			d.silent[s.ID] = 0
		}
		if d.silent[s.ID] < limit {
			need--
		}
	}
	if need <= 0 {
		return
	}
	r.log.Warn("no response from a majority: this leader steps down", "for", limit)
	r.forgetLeader(d.own, d.term)
}

// checkQuiescence starts or ends quiescence (quiescence.go), and sends a quiescent group's
// heartbeats. answered has the members that have responded since the last check.
//
// A new entry or a silent member keeps the group active. But a member that has been silent for
// awayAfter is "away" and is ignored, so that one failed machine does not keep all of its groups
// active. The learners of a very large group get fewer heartbeats, so their silence does not count.
func (d *failureDetector) checkQuiescence(passed, limit time.Duration, answered map[raft.ServerID]bool) {
	r := d.r
	if r.alone() {
		return
	}
	d.idle += passed
	if last := r.raft.LastIndex(); r.timers.calm.active.Swap(false) || last != d.last {
		d.last, d.idle = last, 0
	}
	silent, away := map[raft.ServerID]time.Duration{}, map[raft.ServerID]bool{}
	slow := r.crowdPause()
	for _, s := range r.members() {
		if s.ID == r.id || answered[s.ID] {
			continue
		}
		silent[s.ID] = d.away[s.ID] + passed
		switch {
		case slow > 0 && s.Suffrage != raft.Voter: // It gets fewer heartbeats; see crowd.go.
			if silent[s.ID] >= slow+awayAfter {
				away[s.ID] = true
			}
		case silent[s.ID] >= awayAfter:
			away[s.ID] = true
		default:
			d.idle = 0
		}
	}
	if d.away = silent; len(away) > 0 {
		r.timers.calm.away.Store(&away)
	} else {
		r.timers.calm.away.Store(nil)
	}
	pause := calmPause(limit)
	switch calm := r.timers.calm.on.Load(); {
	case d.idle == 0 && calm:
		r.timers.stir()
	case d.idle >= calmAfter && !calm && pause >= r.opt.Timeout:
		r.timers.quiesce(pause)
	}
	if r.timers.calm.on.Load() {
		r.timers.sendHeartbeats()
	}
}

// stepDown ends the leadership of a replica whose transport is about to close, unless it is the
// only voter. Otherwise, entries in flight would wait forever for a majority, because the failure
// detector no longer runs.
func (r *Replica) stepDown() {
	own, ok := r.trans.(ownTransport)
	if _, need := r.voters(); !ok || need <= 0 || r.raft.State() != raft.Leader {
		return
	}
	done := make(chan struct{})
	// The goroutine ends when the library responds or the transport closes. If the main loop is
	// waiting for the disk, it handles the request later.
	go func() {
		defer close(done)
		r.forgetLeader(own, r.raft.CurrentTerm())
	}()
	select {
	case <-done:
	case <-time.After(r.opt.Timeout):
	}
}
