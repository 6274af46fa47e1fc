package store

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A leader whose disk or network has failed cannot use Raft's leadership transfer, which runs on
// the main loop and must replicate all entries first. It resigns instead: it answers its clients,
// stops sending requests, and denies that it leads when its followers ask. They then elect a
// successor, as after a crash. None of this waits for the disk. The Raft library steps down when
// its main loop is free.

const (
	// abstention is how long a replica does not stand for election after it has resigned. It has the
	// longest log, so it would otherwise win again.
	abstention = 5 * time.Second
	// successorTime is how long the target of a transfer may take to start its election.
	successorTime = 1500 * time.Millisecond
)

// resignation is the state of a leader that is giving up its role. It is safe for concurrent use.
type resignation struct {
	last     atomic.Pointer[termEvent]     // Nil if the replica has never resigned.
	next     atomic.Pointer[chan struct{}] // Closed and replaced when it does.
	transfer atomic.Pointer[termEvent]     // When it last told another replica to take over.
	deposed  atomic.Pointer[time.Time]     // When it lost its role, until it knows another leader.
}

// termEvent is a point in time in a term.
type termEvent struct {
	term uint64
	at   time.Time
}

// Resign ends this replica's leadership in a term at once, and reports whether it was leading. The
// outcome of the entries in flight is unknown.
func (r *Replica) Resign(term uint64) bool {
	if !r.leads(term) {
		return false
	}
	r.resignation.last.Store(&termEvent{term, time.Now()})
	r.serving.CompareAndSwap(term, 0)
	close(*r.resignation.next.Swap(new(make(chan struct{}))))
	r.timers.noteLost()
	return true
}

// resigned reports whether this replica has resigned in the given term, or in a later one.
func (r *Replica) resigned(term uint64) bool {
	e := r.resignation.last.Load()
	return e != nil && e.term >= term
}

// noteLeaderChange gives the other voters a head start after this replica has lost its role, if they
// are a majority. Otherwise, a leader whose link flaps would win the elections that it causes.
func (r *Replica) noteLeaderChange(old, now raft.ServerID) {
	if now != "" {
		r.resignation.deposed.Store(nil)
	} else if others, need := r.voters(); old == r.id && len(others) > need {
		r.resignation.deposed.Store(new(time.Now()))
	}
}

// abstains reports whether this replica has led too recently to stand for election.
func (r *Replica) abstains() bool {
	const headStart = 4 // In election timeouts, of which another voter waits at most two.
	e, deposed := r.resignation.last.Load(), r.resignation.deposed.Load()
	return e != nil && time.Since(e.at) < abstention || deposed != nil && time.Since(*deposed) < headStart*r.opt.Timeout
}

// awaitsSuccessor reports whether another replica is about to take over. The library accepts entries
// again after one election timeout, but a late election would then leave their outcome unknown.
func (r *Replica) awaitsSuccessor() bool {
	e := r.resignation.transfer.Load()
	return e != nil && e.term == r.raft.CurrentTerm() && time.Since(e.at) < successorTime
}

var errResigned = errors.New("this replica has resigned as leader")

// TimeoutNow implements raft.Transport.
func (t flowTransport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	sent := &termEvent{t.r.raft.CurrentTerm(), time.Now()}
	t.r.resignation.transfer.Store(sent)
	err := t.Transport.TimeoutNow(id, addr, args, resp)
	if err != nil {
		t.r.resignation.transfer.CompareAndSwap(sent, nil)
	}
	return err
}
