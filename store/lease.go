package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/planted"
)

// A leader with a lease answers reads alone. It is the one place where clocks are trusted, and off unless an operator asks for
// it (quorate-read-lease). In test/bench with 50 clients on two cores the question that it saves takes 15 % of the leader's processor
// time, and of the follower a quarter of what the leader uses. With a lease 70 % of the leader's are system calls.
//
// With the question that confirms reads (confirm.go) the leader asks the voters for a promise: for so long, by its own clock, a
// voter neither votes for another node nor asks for votes. From a majority of them the leader has its lease, counted from before
// it asked and less a tenth, for clocks that run at different rates. It looks at its clock after it has executed a read: a
// process that stood still in between asks again.
//
// A promise outlives the process that gave it: the longest one is written down, and a replica that starts waits that long before
// it takes part in an election. A leader that hands over gives its lease up first, and takes the promises back. A leader whose
// process has died is replaced when the promises are over, not before.

// promiser is a transport by which promises are asked for and kept.
type promiser interface {
	// AskPromise is AskStatus with the question for a promise.
	AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want Promise, answer func(Status, error))
	// SetVoteGuard sets what is asked before a request for a vote reaches Raft. A refused one gets an error.
	SetVoteGuard(refuses func(candidate string) bool)
}

// Promise is what a leader asks of a voter.
type Promise struct {
	Term   uint64        // in which it leads
	Number uint64        // of the question: an old one that comes late changes nothing
	Hold   time.Duration // to take part in no election for so long; 0: the promise is taken back
}

// before reports whether a leader has asked for p before it has asked for another.
func (p Promise) before(other Promise) bool {
	return p.Term < other.Term || p.Term == other.Term && p.Number < other.Number
}

// leaseMargin is the part of a lease by which clocks may differ.
const leaseMargin = 10

// keyPromised is where the stable store has the longest promise, in ns (8 bytes).
const keyPromised = "quorate-promised"

// lease is what a replica knows of promises, its own and those of others to it. Clock readings are those of ReplicaOptions.Clock.
type lease struct {
	mu       sync.Mutex
	until    time.Duration // this replica may answer reads alone, while it leads in term
	term     uint64
	givenUp  bool          // it hands over
	renewing bool          // a round is on its way that will make it longer
	number   uint64        // of the last question that was asked
	since    uint64        // questions before this one don't count: the group had other members
	promised time.Duration // this replica takes part in no election before
	to       string        // to whom it has promised that; "": before it started
	heard    Promise       // the question that was answered last
	longest  time.Duration // promise that is written down
}

// leaseWanted returns how long promises are to be, 0 if none are wanted or can be had.
func (r *Replica) leaseWanted() time.Duration {
	if _, ok := r.trans.(promiser); !ok || r.opt.Lease == nil {
		return 0
	}
	return r.opt.Lease()
}

// loadPromise reads at the start what this replica may have promised.
func (r *Replica) loadPromise() error {
	b, err := r.files.Stable.Get([]byte(keyPromised))
	if err = unlessNotFound(err); err != nil {
		return fmt.Errorf("read the longest lease: %w", err)
	}
	if len(b) == 8 && !planted.On(planted.PromiseForgotten) {
		r.lease.longest = time.Duration(binary.BigEndian.Uint64(b))
		r.lease.promised = r.opt.Clock() + r.lease.longest
	}
	if p, ok := r.trans.(promiser); ok {
		p.SetVoteGuard(func(candidate string) bool {
			l := &r.lease
			l.mu.Lock()
			defer l.mu.Unlock()
			return candidate != l.to && r.opt.Clock() < l.promised
		})
	}
	return nil
}

// Promise answers the question of the node that leads this replica, and reports whether it is bound now.
func (r *Replica) Promise(to string, want Promise) bool {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.to == to && !l.heard.before(want) {
		return false
	}
	if want.Hold == 0 {
		if l.to == to && to != "" {
			l.promised, l.heard = 0, want
		}
		return false
	}
	now := r.opt.Clock()
	if now < l.promised && l.to != to || want.Hold > longestLease || !r.follows(to, want.Term) {
		return false // another leader may still count on it
	}
	if want.Hold > l.longest {
		if err := r.files.Stable.Set([]byte(keyPromised), binary.BigEndian.AppendUint64(nil, uint64(want.Hold))); err != nil {
			return false
		}
		l.longest = want.Hold
	}
	l.promised, l.to, l.heard = max(l.promised, now+want.Hold), to, want
	// Raft's own main loop may have gone on meanwhile. It takes a term before it votes in it, and no vote is written
	// from here on (boundVotes).
	return r.follows(to, want.Term)
}

func (r *Replica) follows(leader string, term uint64) bool {
	_, known := r.raft.LeaderWithID()
	id, _, _ := strings.Cut(string(known), ".") // behind the node's ID is how often it has come to the group
	return id == leader && r.raft.State() == raft.Follower && r.raft.CurrentTerm() == term
}

// longestLease is what a voter promises at the most: for so long nobody leads when a leader dies.
const longestLease = 10 * time.Second

// bound reports whether this replica may not take part in an election yet.
func (r *Replica) bound() bool {
	r.lease.mu.Lock()
	defer r.lease.mu.Unlock()
	return r.opt.Clock() < r.lease.promised
}

// leased reports whether this replica may answer reads alone at this moment. It sees to it that this goes on while reads come.
func (r *Replica) leased() bool {
	if r.opt.Lease == nil {
		return false
	}
	l := &r.lease
	l.mu.Lock()
	left := l.until - r.opt.Clock()
	term, renew := l.term, false
	if left > 0 && left < r.opt.Lease()/2 && !l.renewing && !l.givenUp {
		l.renewing, renew = true, true
	}
	l.mu.Unlock()
	if renew {
		go func() { _ = r.Confirm() }() // Ends with the round. After an error, the lease expires.
	}
	return left > 0 && r.stillLeads(term) == nil
}

// question returns the promise that the next round asks for, and the moment from which it counts.
func (r *Replica) question(term uint64) (want Promise, asked time.Duration) {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	return Promise{Term: term, Number: l.number, Hold: r.leaseWanted()}, r.opt.Clock()
}

// extend notes that a majority has given a promise.
func (r *Replica) extend(got Promise, asked time.Duration) {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if planted.On(planted.LeaseFromAnswer) {
		asked = r.opt.Clock()
	}
	if l.renewing = false; l.givenUp || got.Number < l.since {
		return
	}
	l.until, l.term = asked+got.Hold-got.Hold/leaseMargin, got.Term
}

// endLease ends the lease. Its voters may not be a majority of the group's members any more, or not for long.
func (r *Replica) endLease() {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until, l.since = 0, l.number+1
}

// giveUpLease has this replica ask for each read again, and the others take part in elections. keep must be called if it goes on
// leading after all.
func (r *Replica) giveUpLease() (keep func()) {
	l := &r.lease
	l.mu.Lock()
	had := l.until > 0
	l.givenUp = true
	l.mu.Unlock()
	if !planted.On(planted.LeaseKeptAtHandOver) {
		r.endLease()
	}
	if p, ok := r.trans.(promiser); ok && had {
		back, _ := r.question(r.raft.CurrentTerm())
		back.Hold = 0
		others, _ := r.voters()
		done := make(chan struct{}, len(others))
		for _, s := range others {
			p.AskPromise(s.ID, s.Address, r.opt.Timeout, back, func(Status, error) { done <- struct{}{} })
		}
		for range others {
			<-done
		}
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.givenUp = false
	}
}

// boundVotes is a stable store that takes no vote while this replica has promised not to give one. A vote that isn't written isn't
// given.
type boundVotes struct {
	raft.StableStore
	r *Replica
}

// SetUint64 implements raft.StableStore.
func (s boundVotes) SetUint64(key []byte, n uint64) error {
	if string(key) == keyVoteTerm && s.r.bound() {
		return errPromised
	}
	return s.StableStore.SetUint64(key, n)
}

// boundTransport asks nobody for a vote while this replica has promised not to.
type boundTransport struct {
	Transport
	r *Replica
}

// RequestPreVote implements raft.WithPreVote.
func (t boundTransport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.r.bound() || t.r.abstains() {
		resp.Term = args.Term - 1 // refused, by a node that doesn't know more
		return nil
	}
	return t.Transport.RequestPreVote(id, addr, args, resp)
}

// RequestVote implements raft.Transport.
func (t boundTransport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.r.bound() {
		return errPromised
	}
	return t.Transport.RequestVote(id, addr, args, resp)
}

var errPromised = errors.New("this replica cannot take part in an election until its leader's lease expires")
