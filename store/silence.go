package store

import (
	"time"

	"github.com/hashicorp/raft"
)

// This file defines how much silence the failure detector tolerates. With fast failover, it
// distinguishes two cases. A machine that does not even acknowledge packets has failed or is cut off,
// and is replaced in about a second. A process that is silent on a responsive machine may only be
// busy, and gets fastSilence.
//
// One short timeout, as in etcd, would be simpler. But it would mistake a busy node for a failed one,
// and idle shards would need ten times as many heartbeats. Instead, a follower probes its leader only
// when a heartbeat is overdue.

const (
	fastSilence = 3500 * time.Millisecond
	// probeTime is how long a heartbeat must be overdue before an unreachable leader is replaced.
	probeTime = 500 * time.Millisecond
	// fastStall is the lag at which a leader checks whether another replica would do better.
	fastStall = time.Second
)

// linkWatcher is a transport that can describe its connections. See peer.GroupTransport.
type linkWatcher interface {
	SendingTo(id raft.ServerID, addr raft.ServerAddress, within time.Duration) bool
	ReceivingFrom(id raft.ServerID, within time.Duration) bool
	Unreachable(id raft.ServerID, addr raft.ServerAddress) bool
}

// silenceLimit returns the configured upper bound on silence. It also sets the heartbeat interval of
// an idle group.
func (r *Replica) silenceLimit() time.Duration {
	if r.opt.Silence == nil {
		return 2 * r.opt.Timeout
	}
	return max(r.opt.Silence(), 2*r.opt.Timeout)
}

// failsOverFast reports whether the short limits apply. The learners of a large group get too few
// heartbeats for them.
func (r *Replica) failsOverFast() bool {
	return r.opt.Fast != nil && r.opt.Fast() && r.learnerPause(r.id) == 0
}

// tolerance returns how long a leader, or a leader's majority, may be silent.
func (r *Replica) tolerance() time.Duration {
	if r.failsOverFast() {
		return min(r.silenceLimit(), fastSilence)
	}
	return r.silenceLimit()
}

// stallLimit returns the lag at which ReplicaOptions.OnStalled is called.
func (r *Replica) stallLimit() time.Duration {
	if r.failsOverFast() {
		return fastStall
	}
	return max(r.silenceLimit(), fastStall)
}

// overdueAfter returns how long after a contact with the leader its next heartbeat is overdue.
func (r *Replica) overdueAfter(contact time.Time) time.Duration {
	switch entry := r.lastEntry.Load(); {
	case !r.failsOverFast():
		return max(2*r.opt.Timeout, r.beatPause()+r.opt.Timeout)
	case entry != nil && contact.Sub(*entry) < calmAfter-r.opt.Timeout: // The leader is not idle yet.
		return r.opt.Timeout * 2 / 3
	}
	return r.beatPause() + r.opt.Timeout/2
}

// noteEntries records that a follower has received entries, so that it expects frequent heartbeats.
func (r *Replica) noteEntries() {
	last := r.lastEntry.Load()
	if last != nil && time.Since(*last) < r.opt.Timeout/4 {
		return
	}
	if r.lastEntry.Store(new(time.Now())); last == nil || time.Since(*last) > calmAfter/2 {
		r.timers.noteLost() // The failure detector may have planned a long pause.
	}
}
