package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// This file implements read leases, with which a leader answers reads without a confirmation round.
// Their consistency depends on the rates of clocks, so they are off unless
// quorate-read-lease is set. In test/bench with 50 clients on two cores, the rounds take 15% of the
// leader's CPU time, and cost the follower a quarter of what the leader uses. With a lease, 70% of
// the leader's CPU time is system calls.
//
// In each confirmation round (confirm.go), the leader asks the voters for a promise: for a given
// time by its own clock, the voter neither votes for another node nor campaigns. Promises from a
// majority form the lease. It runs from before the request, and is shortened by a tenth for clock
// drift. The leader checks the lease again after executing a read, and repeats the read with a
// round if the lease has expired, for example because the process was paused.
//
// A promise must survive a restart. A replica persists the longest duration that it has promised,
// and stays out of elections for that long after it starts. Before a leadership transfer, the
// leader gives up its lease and releases the promises. A leader that has crashed is replaced only
// after the promises have expired.

// promiser is a transport that can request and enforce promises.
type promiser interface {
	// AskPromise is like AskStatus, and also requests a promise.
	AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want Promise, answer func(Status, error))
	// SetVoteGuard installs a check that runs before a vote request reaches the Raft library. A
	// refused request gets an error.
	SetVoteGuard(refuses func(candidate string) bool)
}

// Promise is a leader's request that a voter stay out of elections during a read lease.
type Promise struct {
	Term   uint64        // the leader's term
	Number uint64        // a sequence number, so that reordered requests are ignored
	Hold   time.Duration // how long to stay out of elections; 0 releases the promise
}

// before reports whether p was requested before other.
func (p Promise) before(other Promise) bool {
	return p.Term < other.Term || p.Term == other.Term && p.Number < other.Number
}

// leaseMargin allows for clock drift: a lease is 1/leaseMargin shorter than its promises.
const leaseMargin = 10

// keyPromised is the stable store's key for the longest promised duration, in ns (8 bytes).
const keyPromised = "quorate-promised"

// lease holds a replica's read lease as a leader, and its promise as a voter. Points in time are
// readings of ReplicaOptions.Clock.
type lease struct {
	mu          sync.Mutex
	until       time.Duration // end of the lease, which is valid only while leading in term
	term        uint64
	transfers   int           // leadership transfers in progress
	requested   bool          // promises were requested since the last release
	renewing    bool          // a round was started to renew the lease
	number      uint64        // Promise.Number of the last request sent
	validFrom   uint64        // requests with lower numbers grant no lease; see endLease
	promised    time.Duration // end of this replica's own promise
	to          string        // the node that holds that promise; "" if it predates startup
	lastRequest Promise       // the last request that this replica accepted
	longest     time.Duration // the value stored under keyPromised
}

// leaseWanted returns the duration of promises, or 0 if leases are disabled or unsupported.
func (r *Replica) leaseWanted() time.Duration {
	if _, ok := r.trans.(promiser); !ok || r.opt.Lease == nil {
		return 0
	}
	return r.opt.Lease()
}

// loadPromise runs at startup. It assumes that the longest stored promise has just been made, and
// installs the vote guard.
func (r *Replica) loadPromise() error {
	b, err := r.files.Stable.Get([]byte(keyPromised))
	if err = unlessNotFound(err); err != nil {
		return fmt.Errorf("read the longest lease: %w", err)
	}
	if len(b) == 8 {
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

// Promise handles a request from the leader on node to, and reports whether the promise was made.
func (r *Replica) Promise(to string, want Promise) bool {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.to == to && !l.lastRequest.before(want) {
		return false
	}
	if want.Hold == 0 {
		if l.to == to && to != "" {
			l.promised, l.lastRequest = 0, want
		}
		return false
	}
	now := r.opt.Clock()
	if now < l.promised && l.to != to || want.Hold > longestLease || !r.follows(to, want.Term) {
		return false // An earlier leader may still rely on its promise.
	}
	if want.Hold > l.longest {
		if err := r.files.Stable.Set([]byte(keyPromised), binary.BigEndian.AppendUint64(nil, uint64(want.Hold))); err != nil {
			return false
		}
		l.longest = want.Hold
	}
	l.promised, l.to, l.lastRequest = max(l.promised, now+want.Hold), to, want
	// Check again, because the library runs concurrently. It enters a term before it votes in it,
	// and boundVotes prevents any vote from here on.
	return r.follows(to, want.Term)
}

func (r *Replica) follows(leader string, term uint64) bool {
	_, known := r.raft.LeaderWithID()
	id, _, _ := strings.Cut(string(known), ".") // Strip the incarnation; see slots.ServerID.
	return id == leader && r.raft.State() == raft.Follower && r.raft.CurrentTerm() == term
}

// longestLease limits a promise, and thus how long it can delay a failover.
const longestLease = 10 * time.Second

// bound reports whether a promise still keeps this replica out of elections.
func (r *Replica) bound() bool {
	r.lease.mu.Lock()
	defer r.lease.mu.Unlock()
	return r.opt.Clock() < r.lease.promised
}

// leased reports whether this replica holds a valid lease. If less than half of it remains, leased
// starts a renewal in the background.
func (r *Replica) leased() bool {
	if r.opt.Lease == nil {
		return false
	}
	l := &r.lease
	l.mu.Lock()
	left := l.until - r.opt.Clock()
	term, renew := l.term, false
	if left > 0 && left < r.opt.Lease()/2 && !l.renewing && l.transfers == 0 {
		l.renewing, renew = true, true
	}
	l.mu.Unlock()
	if renew {
		go func() { _ = r.Confirm() }() // Ends with the round. After an error, the lease expires.
	}
	return left > 0 && r.stillLeads(term) == nil
}

// question returns the promise to request in the next round, and the time from which the resulting
// lease runs. During a leadership transfer, Hold is 0: a promise would either block the election,
// or be released while its reply can still grant a lease.
func (r *Replica) question(term uint64) (want Promise, asked time.Duration) {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	want = Promise{Term: term, Number: l.number}
	if l.transfers == 0 {
		want.Hold = r.leaseWanted()
		l.requested = l.requested || want.Hold > 0
	}
	return want, r.opt.Clock()
}

// extend renews the lease after a majority has made the promise.
func (r *Replica) extend(got Promise, asked time.Duration) {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewing = false; l.transfers > 0 || got.Number < l.validFrom {
		return
	}
	l.until, l.term = asked+got.Hold-got.Hold/leaseMargin, got.Term
}

// endLease ends the lease, and keeps rounds in flight from renewing it. Membership changes need
// this, because the voters that promised may no longer form a majority.
func (r *Replica) endLease() {
	l := &r.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until, l.validFrom = 0, l.number+1
}

// giveUpLease ends the lease before a leadership transfer, and releases the voters from their
// promises. No new lease starts until every caller has called its keep, exactly once.
func (r *Replica) giveUpLease() (keep func()) {
	l := &r.lease
	l.mu.Lock()
	requested := l.requested // Voters may be bound even if there is no lease.
	l.requested = false
	l.transfers++
	l.mu.Unlock()
	r.endLease()
	if p, ok := r.trans.(promiser); ok && requested {
		back, _ := r.question(r.raft.CurrentTerm()) // Its Hold is 0.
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
		l.transfers--
	}
}

// boundVotes is a stable store that refuses to record a vote during a promise. The library does not
// grant a vote that it cannot persist.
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

// boundTransport keeps this replica from requesting votes during a promise. It also suppresses
// pre-votes shortly after this replica has stopped leading (Replica.abstains).
type boundTransport struct {
	Transport
	r *Replica
}

// RequestPreVote implements raft.WithPreVote.
func (t boundTransport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.r.bound() || t.r.abstains() {
		resp.Term = args.Term - 1 // Simulate a refusal by a voter in the current term.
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
