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

// The failure detector says when silence is a failure. A follower whose leader has been silent for too long (silence.go) forgets
// it and stands for election; a leader that hasn't heard a majority for as long steps down. That a process has ended is seen much
// sooner, by its connections: see Succeed.
//
// A leader whose process was restarted, or that has stepped down, can say so itself: a follower that misses its heartbeats asks.
//
// Time counts only as far as this process was running (RunningClock). Whoever stood still blames nobody.

// silenceSteps is the least number of heartbeats that fit into the configured limit on silence.
const silenceSteps = 8

// longestLook is the pause between two looks while all is well, but for calm groups.
const longestLook = 250 * time.Millisecond

// contacts are the members that have answered this leader. Safe for concurrent use; the zero value works.
type contacts struct {
	mu   sync.Mutex
	ids  map[raft.ServerID]bool      // since the last look
	last map[raft.ServerID]time.Time // at which look they had
}

func (c *contacts) add(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ids == nil {
		c.ids = map[raft.ServerID]bool{}
	}
	c.ids[id] = true
}

// take returns them, and begins anew.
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

// within reports whether a member has answered within a time.
func (c *contacts) within(id raft.ServerID, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ids[id] || time.Since(c.last[id]) < d
}

// failureDetector is what a replica knows of the silence of others. Only its own goroutine uses it.
type failureDetector struct {
	r     *Replica
	own   ownTransport
	clock RunningClock

	leader  raft.ServerID                   // as of the last look, "" for none
	term    uint64                          // likewise
	known   raft.ServerID                   // the last leader that was known
	doubts  bool                            // the next heartbeat counts as overdue; see Doubt
	probed  bool                            // the leader was probed since the last contact
	silent  map[raft.ServerID]time.Duration // voters, while this replica leads
	contact time.Time                       // a follower's last one with its leader
	quiet   time.Duration                   // since then, or without a leader
	stands  time.Duration                   // after so long without a leader a follower stands for election
	deposed chan uint64                     // terms whose leader says that it doesn't lead; capacity 1
	last    uint64                          // index of this leader's last entry
	still   time.Duration                   // for which there was nothing new: see calm.go
	away    map[raft.ServerID]time.Duration // for which members haven't answered, learners among them
}

// run looks until the replica is closed.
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
		case <-d.r.timers.lost:
		case <-time.After(pause):
		}
		d.clock.Longest = pause + d.r.opt.Timeout/4
		passed, _ := d.clock.Passed(time.Now())
		d.look(passed, limit)
	}
}

// pause returns the time until the next check. A follower sleeps until a heartbeat would be overdue.
func (d *failureDetector) pause(limit time.Duration) time.Duration {
	short := d.r.opt.Timeout / 4
	usual := max(short, min(limit/(4*silenceSteps), longestLook))
	switch {
	case d.leader == "":
		return ticks.Until(short)
	case d.leader != d.r.id && d.doubts:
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

// look takes the time since the last look into account, as far as that counts.
func (d *failureDetector) look(passed, limit time.Duration) {
	r := d.r
	_, leader := r.raft.LeaderWithID()
	if term := r.raft.CurrentTerm(); leader != d.leader || term != d.term {
		r.noteLeaderChange(d.leader, leader)
		d.leader, d.term, d.quiet, d.silent, d.stands, d.still, d.away = leader, term, 0, map[raft.ServerID]time.Duration{}, 0, 0, nil
		r.progress.committed.Store(r.raft.CommitIndex())
		passed = 0
	}
	if leader != "" && leader != d.known {
		if d.known != "" && r.opt.OnReplaced != nil {
			r.opt.OnReplaced(slots.NodeOf(string(d.known)))
		}
		d.known = leader
	}
	switch lag := r.Lag(); { // This also samples the lag of an unused follower.
	case r.raft.State() == raft.Leader && r.resigned(d.term):
		r.forgetLeader(d.own, d.term)
	case r.raft.State() == raft.Leader:
		if lag >= r.stallLimit() && r.opt.OnStalled != nil {
			r.opt.OnStalled(r)
		}
		d.lookAtVoters(passed, limit)
	case r.raft.State() != raft.Follower:
		d.quiet = 0 // the library repeats an election by itself
		if leader != "" && r.raft.State() == raft.Candidate {
			r.forgetLeader(d.own, d.term) // or it would refuse its vote to others because of that leader
		}
		r.timers.adapt(d.term)
	case leader == "":
		d.quiet += passed
		if d.stands == 0 {
			r.timers.adapt(d.term)
			pace := r.timers.pace(d.term)
			d.stands = pace + rand.N(pace)
		}
		if d.quiet > d.stands {
			d.quiet, d.stands = 0, 0
			r.timers.stand()
		}
	default:
		d.lookAtLeader(passed)
	}
}

// lookAtLeader probes a leader whose heartbeat is overdue, and replaces one that has failed.
func (d *failureDetector) lookAtLeader(passed time.Duration) {
	r := d.r
	addr, _ := r.leader()
	links, watched := r.trans.(linkWatcher)
	cutOff := func() bool { return watched && r.failsOverFast() && links.Unreachable(d.leader, addr) }
	d.quiet += passed
	if contact := r.raft.LastContact(); contact != d.contact {
		d.contact, d.quiet = contact, min(passed, max(time.Since(contact), 0))
		d.doubts, d.probed = d.probed && cutOff(), false // A leader that cannot receive may still send.
	}
	d.doubts = r.doubted.Swap(false) || d.doubts
	overdue := r.overdueAfter(d.contact)
	if d.doubts {
		overdue = 0
	}
	if d.quiet < overdue {
		return
	}
	d.askLeader()
	d.probed = true
	if watched && links.ReceivingFrom(d.leader, d.quiet) {
		d.quiet = 0
	}
	unreachable := d.quiet >= overdue+probeTime && cutOff()
	if unreachable || d.quiet >= r.tolerance() {
		r.log.Warn("no heartbeat from the leader", "leader", d.leader, "for", d.quiet.Round(time.Millisecond), "unreachable", unreachable)
		r.succeed(context.Background(), d.leader) // ends within an election's time
	}
}

// leaderAsker is a transport that can ask a leader whether it leads. answer is called once, from any goroutine, and doesn't block.
type leaderAsker interface {
	AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(leads bool, err error))
}

// Doubt has a follower ask its leader at once whether it leads: their connection has broken, though the leader's process lives or has
// been started again.
func (r *Replica) Doubt() {
	r.doubted.Store(true)
	r.timers.noteLost()
}

// askLeader finds out whether the leader knows that it leads.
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

// lookAtVoters has this leader step down if it hasn't heard a majority for too long.
func (d *failureDetector) lookAtVoters(passed, limit time.Duration) {
	r := d.r
	answered := r.contacts.take()
	d.lookForCalm(passed, limit, answered)
	others, need := r.voters()
	links, watched := r.trans.(linkWatcher)
	limit = r.tolerance()
	for _, s := range others {
		if d.silent[s.ID] += passed; answered[s.ID] || watched && links.SendingTo(s.ID, s.Address, passed) {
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

// lookForCalm has a calm group cost little.
func (d *failureDetector) lookForCalm(passed, limit time.Duration, answered map[raft.ServerID]bool) {
	r := d.r
	if r.alone() {
		return
	}
	d.still += passed
	if last := r.raft.LastIndex(); r.timers.calm.stirred.Swap(false) || last != d.last {
		d.last, d.still = last, 0
	}
	silent, away := map[raft.ServerID]time.Duration{}, map[raft.ServerID]bool{}
	slow := r.crowdPause()
	for _, s := range r.members() {
		if s.ID == r.id || answered[s.ID] {
			continue
		}
		silent[s.ID] = d.away[s.ID] + passed
		switch {
		case slow > 0 && s.Suffrage != raft.Voter: // its heartbeats aren't those of the group
			if silent[s.ID] >= slow+awayAfter {
				away[s.ID] = true
			}
		case silent[s.ID] >= awayAfter:
			away[s.ID] = true
		default:
			d.still = 0
		}
	}
	if d.away = silent; len(away) > 0 {
		r.timers.calm.away.Store(&away)
	} else {
		r.timers.calm.away.Store(nil)
	}
	pause := calmPause(limit)
	switch calm := r.timers.calm.on.Load(); {
	case d.still == 0 && calm:
		r.timers.stir()
	case d.still >= calmAfter && !calm && pause >= r.opt.Timeout:
		r.timers.rest(pause)
	}
	if r.timers.calm.on.Load() {
		r.timers.beat()
	}
}

// stepDown ends the leadership of a replica that is about to lose its transport, if it needs others to commit anything: what is in
// flight would wait for them, and nobody looks any more whether they are silent.
func (r *Replica) stepDown() {
	own, ok := r.trans.(ownTransport)
	if _, need := r.voters(); !ok || need <= 0 || r.raft.State() != raft.Leader {
		return
	}
	done := make(chan struct{})
	// Ends with the answer, or when the transport is closed. The main loop may be busy with the disk; then it comes to this later.
	go func() {
		defer close(done)
		r.forgetLeader(own, r.raft.CurrentTerm())
	}()
	select {
	case <-done:
	case <-time.After(r.opt.Timeout):
	}
}
