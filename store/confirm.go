package store

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A read is answered only after a round that proves that this replica still
// led the group at some moment after the read arrived:
//
//  1. the replica leads in term T and has applied everything that was committed
//     before T (Replica.startServing);
//  2. a question "what is your current term?" goes to the other voters, after
//     the read arrived;
//  3. a majority of the voters, self included, answers T, and the replica is
//     still leader in T.
//
// A node stores a higher term before it votes in it, so when the majority
// answered, no later leader could have been elected, let alone have
// acknowledged a write; and writes of term T are acknowledged only after they
// were applied here. No clock is trusted and no disk touched. Reads that wait
// share a round; the next round starts after they arrived (rounds.go).
//
// raft.VerifyLeader is not enough: it counts acknowledgements of heartbeats
// sent before the read arrived. A lease would trust clocks, and a barrier for each
// read would cost a sync.

// confirmations are the rounds that confirm a leader's reads.
type confirmations struct {
	rounds[struct{}]
	lone atomic.Bool // the last round had nobody to ask
}

// Confirm returns nil if the replica's state, as it is after the call, is as
// new as every write acknowledged before the call. ErrNotLeader and
// ErrNoQuorum say that it could not be shown.
func (r *Replica) Confirm() error {
	if r.serving.Load() == 0 {
		return ErrNotLeader
	}
	if r.reads.lone.Load() && r.alone() {
		return nil
	}
	_, err := r.reads.share(r.distance, func() (struct{}, error) { return struct{}{}, r.ask() })
	return err
}

// hedge is how long the first peer asked has before the others are asked too.
const hedge = 3 * time.Millisecond

// longestAnswer is how long the others may take to answer on a busy machine. Clients of a leader that is cut off wait as long.
const longestAnswer = 2 * time.Second

// ask runs one round.
func (r *Replica) ask() error {
	term := r.serving.Load()
	if term == 0 {
		return ErrNotLeader
	}
	voters, need := r.voters()
	r.reads.lone.Store(need == 0)
	if need == 0 {
		return r.stillLeads(term)
	}
	limit := max(2*r.opt.Timeout, min(r.silenceLimit()/2, longestAnswer))
	want, asking := r.question(term)
	promises, _ := r.trans.(promiser)
	answers := make(chan bool, len(voters))
	var replaced atomic.Bool // somebody knows a later term: this one is over, or about to be
	var unbound atomic.Bool  // somebody has answered without a promise
	question := func(s raft.Server) {
		answer := func(st Status, err error) {
			if err == nil && st.Term > term {
				replaced.Store(true)
			}
			if err == nil && want.Hold > 0 && !st.Promised {
				unbound.Store(true)
			}
			answers <- err == nil && st.Term == term
		}
		if want.Hold > 0 {
			promises.AskPromise(s.ID, s.Address, limit, want, answer)
		} else {
			r.trans.AskStatus(s.ID, s.Address, limit, answer)
		}
	}
	// Ask no more peers than a majority needs, and the others only when those
	// are slow: with three replicas a round costs one message instead of two.
	asked := 0
	for ; asked < need; asked++ {
		question(voters[asked])
	}
	timer := time.NewTimer(hedge)
	defer timer.Stop()
	// Every question is answered or fails within limit.
	for got, yes := 0, 0; got < asked || asked < len(voters); {
		select {
		case ok := <-answers:
			got++
			if ok {
				if yes++; yes == need {
					if want.Hold > 0 && !unbound.Load() {
						r.extend(want, asking)
					}
					return r.stillLeads(term)
				}
			} else if asked < len(voters) {
				question(voters[asked])
				asked++
			}
		case <-timer.C:
			for ; asked < len(voters); asked++ {
				question(voters[asked])
			}
		case <-r.stop:
			return ErrNotLeader
		}
	}
	if err := r.stillLeads(term); err != nil || replaced.Load() {
		return ErrNotLeader
	}
	return ErrNoQuorum
}

func (r *Replica) stillLeads(term uint64) error {
	if r.leads(term) && r.serving.Load() == term {
		return nil
	}
	return ErrNotLeader
}

// alone reports whether this replica is the only voter, so that nobody else can
// lead and there is nobody to ask.
func (r *Replica) alone() bool {
	votes := false
	for _, s := range r.members() {
		if s.Suffrage == raft.Voter {
			if votes = s.ID == r.id; !votes {
				return false
			}
		}
	}
	return votes && r.stillLeads(r.serving.Load()) == nil
}

// voters returns the other voters and how many of them must agree, by the latest configuration, committed
// or not. It differs from the one before it by one voter at the most, so any majority of one has a
// member in any majority of the other: no leader that only knows the older one was elected meanwhile.
func (r *Replica) voters() (others []raft.Server, need int) {
	n, self := 0, 0
	for _, s := range r.members() {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == r.id:
			n, self = n+1, 1
		default:
			n++
			others = append(others, s)
		}
	}
	return others, n/2 + 1 - self // a leader that leaves the group doesn't count itself
}
