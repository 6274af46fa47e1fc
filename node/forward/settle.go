package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// If the answer to a forwarded write is lost, this node finds the outcome in its own replica of the
// shard. Each attempt has a ticket, which consists of a number and of the primary's term. The log
// marks the attempt's operations with that number, and the replica computes their replies when it
// applies them (fsm/receipt.go). The operations that do not appear are sent again, with a new ticket.
//
// That is safe only once no more of them can appear. This node therefore asks the current primary to
// settle the attempt. The primary commits an empty entry, the barrier, and this node waits until its
// replica has applied that. No operation of the attempt takes effect after the barrier:
//
//   - The primary is of a later term. The barrier then follows every entry of the ticket's term. A
//     delayed request may still be logged later, even by the same node if that is elected again. But an
//     entry with a ticket names the ticket's term, and has no effect in any other. Each replica
//     checks that when it applies the entry (store/doubt.go).
//   - The primary is of the same term, because only the link has broken. It first revokes the number, so
//     that it refuses a delayed request. It waits for the request if that is running, and ends its
//     blocked command. Whatever it has proposed for them precedes the barrier. The revocation need not
//     be stored, because a primary that restarts has another term.
//   - A primary of an earlier term refuses to settle.
//
// A batch can span several entries, and each is decided separately. The operations that have appeared
// are always the first ones, because the primary proposes the next part only after the last one has run.
//
// The outcome stays unknown if this node has no replica, if a snapshot has replaced some of the
// entries, or if no primary answers in time. Below rules.Tickets, attempts have no tickets.

const (
	// svcTicketUnit is SvcUnit for a batch with a ticket: its term, the number of the lock on all keys or
	// 0 (8 bytes each), SvcUnit request -> answer. The ticket's number takes the place of the wait's. In
	// another term, the answer is the code of errOtherTerm and the primary's term (8 bytes).
	svcTicketUnit byte = iota + 41
	// svcSettle commits a barrier: term, lowest and highest number of the sender's attempts (8 bytes
	// each) -> error code, and without an error the primary's term and the barrier's index (8 bytes each).
	svcSettle
)

// errOtherTerm refuses a batch whose ticket does not name the primary's term.
var errOtherTerm = errors.New("the ticket is for another term")

// settleTimeout limits the wait for a barrier at a live primary, which a script may delay. It also limits
// the wait for the local replica, while that has a primary.
const settleTimeout = time.Minute

// ticket is an attempt of this node whose outcome the local replica can determine.
type ticket struct {
	fsm.BatchTicket
	replica *store.Group
	receipt *fsm.Receipt
}

// primaryTerm is the term that a primary has reported.
type primaryTerm struct {
	node string
	term uint64
}

// barrier describes the attempts that a barrier has settled: those of earlier terms than term, and those
// of that term up to the number last.
type barrier struct {
	replica           *store.Group // A node that joins another server gets a new one, with other terms.
	term, last, index uint64
}

func (b *barrier) settles(t *ticket) bool {
	return b != nil && b.replica == t.replica && (t.Term < b.term || t.Term == b.term && t.Number <= b.last)
}

// settling is the sender's state for one shard.
type settling struct {
	primary atomic.Pointer[primaryTerm] // The replica may lag, and not know the term yet.
	asking  atomic.Bool                 // One barrier serves many attempts, so they ask one at a time.
	latest  atomic.Pointer[barrier]
}

// ticketReplica returns the local replica if attempts can have tickets, and otherwise nil.
func (f *Group) ticketReplica() *store.Group {
	if !f.fw.n.Map().Level.Has(rules.Tickets) {
		return nil
	}
	return f.replica()
}

// issue returns a ticket for a batch that is encoded as request, or nil if it needs none or cannot have
// one. The caller must close its receipt.
func (f *Group) issue(to *slots.Node, number uint64, u *fsm.Unit, request []byte) *ticket {
	g := f.ticketReplica()
	if g == nil || !u.Writes() {
		return nil
	}
	t := &ticket{BatchTicket: fsm.BatchTicket{Number: number}, replica: g}
	t.Term = g.Status().Term
	if p := f.settling.primary.Load(); p != nil && p.node == to.ID {
		t.Term = max(t.Term, p.term) // The node may have been elected again since its report.
	}
	t.receipt = g.Receipts.Expect(number, u.Reply.Proto, func() *fsm.Unit {
		u, err := f.parseUnit(request, func(uint64) *fsm.Watch { return nil }, &fsm.Notification{})
		if err != nil {
			return nil
		}
		u.LimitReplies(nil, headroom.Fits)
		return u
	})
	return t
}

// close ends the use of a ticket, which may be nil.
func (t *ticket) close() {
	if t != nil {
		t.receipt.Close()
	}
}

// superseded reports whether the term of a ticket, which may be nil, is known to be over. Its primary may
// then never answer, although its connection stays open.
func (t *ticket) superseded() bool { return t != nil && t.replica.Status().Term > t.Term }

// recoverAnswer returns the answer that the log gives to an attempt, or store.ErrNotLeader if it has not run
// and never will. t may be nil. A client's blocking command waits for that throughout an outage.
func (f *Group) recoverAnswer(t *ticket, sent *fsm.Unit) (a answer, err error) {
	if t == nil || sent.Abandoned != nil && sent.Abandoned() {
		return a, store.ErrUncertain
	}
	began, blocks := time.Now(), sent.Waiter != nil && sent.Abandoned != nil
	for err = f.settle(t, sent.Abandoned); err != nil; err = f.settle(t, sent.Abandoned) {
		elected, _ := t.replica.Leader() // It serves only once it has applied the log, which may have a script.
		applying := elected != "" && time.Since(began) < settleTimeout
		if err != store.ErrNotLeader || !blocks && !applying && !t.replica.AwaitsRestart(began) {
			return a, store.ErrUncertain
		}
	}
	var u *fsm.Unit
	known := false
	t.replica.View(func(*fsm.Machine) { u, known = t.receipt.Answer() })
	switch {
	case !known:
		return a, store.ErrUncertain
	case u == nil:
		return a, store.ErrNotLeader
	}
	a = f.answerOf(u)
	a.recovered = true
	return a, nil
}

// settle waits until the local replica has applied all that an attempt will ever do. It returns
// store.ErrNotLeader if there was no primary for too long.
func (f *Group) settle(t *ticket, abandoned func() bool) error {
	loop := dispatch.Loop{Abandoned: abandoned, Pause: dispatch.Every(retryAfter), Stop: f.fw.n.Stopping()}
	var b *barrier
	err := loop.Run(func() dispatch.Verdict {
		if b = f.settling.latest.Load(); b.settles(t) {
			return dispatch.Final(nil)
		}
		if f.replica() != t.replica {
			return dispatch.Final(store.ErrClosed)
		}
		if !f.settling.asking.CompareAndSwap(false, true) {
			return f.verdict(store.ErrNotLeader, false)
		}
		defer f.settling.asking.Store(false)
		if err := f.askBarrier(t.replica, t.Term); err != nil {
			return f.verdict(err, false)
		}
		return dispatch.Advanced()
	})
	if err != nil {
		return err
	}
	return f.reach(b, abandoned)
}

// reach waits until the local replica has applied a barrier. That replica may be far behind, and catches
// up no further while its node stops, so the wait proceeds in short steps.
func (f *Group) reach(b *barrier, abandoned func() bool) error {
	began := time.Now()
	for led := began; ; {
		err := b.replica.Reach(store.Mark{Index: b.index, Entry: b.term, Term: b.term}, slowAfter)
		if f.Here() != nil || f.Leader() != nil {
			led = time.Now()
		}
		switch {
		case err != store.ErrNotLeader:
			return err
		case f.fw.stopping() || f.fw.RetriesEnded():
			return store.ErrClosed
		case abandoned != nil && abandoned():
			return store.ErrAbandoned
		case time.Since(led) > retryLimit || time.Since(began) > settleTimeout:
			return err
		}
	}
}

// askBarrier has the current primary settle all attempts of a term that this node has made so far.
func (f *Group) askBarrier(replica *store.Group, term uint64) error {
	last := f.fw.next.Load()
	req := binary.BigEndian.AppendUint64(nil, term)
	req = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(req, f.fw.lowest), last)
	var b []byte
	err := f.atPrimary(func(*store.Group) (err error) {
		b, err = f.serveSettle(context.Background(), f.fw.n.ID(), req)
		return err
	}, func(to *slots.Node) (err error) {
		deadline := time.Now().Add(settleTimeout)
		b, err = f.callMonitored(to, svcSettle, req, func() bool {
			now := f.Leader()
			return now == nil || now.ID != to.ID || time.Now().After(deadline)
		})
		return err
	})
	switch {
	case err == nil && len(b) == 17:
	case err == nil && len(b) == 1 && errorOf(b[0]) == store.ErrNoSpace:
		return store.ErrNoSpace
	default:
		return store.ErrNotLeader // A barrier has no effect, so a retry is safe.
	}
	settled := &barrier{replica: replica, term: binary.BigEndian.Uint64(b[1:]), index: binary.BigEndian.Uint64(b[9:])}
	if settled.term == term {
		settled.last = last
	}
	f.settling.latest.Store(settled)
	return nil
}

// servingTerm returns the local replica and the term in which it is the primary, or 0.
func (f *Group) servingTerm() (g *store.Group, term uint64) {
	if g = f.replica(); g != nil {
		term = g.Serving()
	}
	return g, term
}

// serveSettle implements svcSettle.
func (f *Group) serveSettle(ctx context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 24 {
		return nil, fsm.ErrForward
	}
	term, numbers := binary.BigEndian.Uint64(req), span{binary.BigEndian.Uint64(req[8:]), binary.BigEndian.Uint64(req[16:])}
	g, serving := f.servingTerm()
	if serving == 0 || serving < term {
		return []byte{codeOf(store.ErrNotLeader)}, nil
	}
	if serving == term {
		for f.admitted.revoke(term, numbers) {
			if !retry.SleepOrStop(ctx, f.fw.n.Stopping(), retryAfter) {
				return []byte{codeOf(store.ErrClosed)}, nil
			}
		}
		f.serving.endWaits(from, numbers)
	}
	empty := &fsm.Unit{}
	if err := g.Propose(empty); err != nil {
		return []byte{codeOf(err)}, nil
	}
	if g.Serving() != serving { // The sender relies on the term of the entry, which may be a later one.
		return []byte{codeOf(store.ErrNotLeader)}, nil
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{0}, serving), empty.Index), nil
}

// serveTicketUnit implements svcTicketUnit.
func (f *Group) serveTicketUnit(ctx context.Context, from string, req []byte) ([]byte, error) {
	if len(req) < 24 {
		return nil, fsm.ErrForward
	}
	t := fsm.BatchTicket{Term: binary.BigEndian.Uint64(req), Number: binary.BigEndian.Uint64(req[16:])}
	_, serving := f.servingTerm()
	if serving != 0 && serving != t.Term {
		return binary.BigEndian.AppendUint64([]byte{codeOf(errOtherTerm)}, serving), nil
	}
	// An entry names its term only once this node knows the level too.
	if serving == 0 || !f.fw.n.Map().Level.Has(rules.Tickets) || !f.admitted.enter(t.Number) {
		return answer{err: store.ErrNotLeader}.append(nil), nil
	}
	defer f.admitted.leave(t.Number)
	return f.runUnit(ctx, from, req[16:], binary.BigEndian.Uint64(req[8:]), t)
}

// span is the range of the numbers that one process has drawn. Each starts at a random one.
type span struct{ lowest, highest uint64 }

func (s span) has(number uint64) bool { return s.lowest <= number && number <= s.highest }

// admitted is a primary's record of other nodes' tickets. It is safe for concurrent use.
type admitted struct {
	mu      sync.Mutex
	running map[uint64]struct{}
	term    uint64            // The latest in which numbers were revoked.
	revoked map[uint64]uint64 // In that term: the highest number of each span, by its lowest.
}

// enter registers a request until leave is called. It returns false if its number has been revoked.
func (a *admitted) enter(number uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for lowest, highest := range a.revoked {
		if (span{lowest, highest}).has(number) {
			return false
		}
	}
	if a.running == nil {
		a.running = map[uint64]struct{}{}
	}
	a.running[number] = struct{}{}
	return true
}

func (a *admitted) leave(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.running, number)
}

// revoke refuses the numbers from now on, and reports whether a request with one of them is running.
func (a *admitted) revoke(term uint64, numbers span) (running bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if term > a.term {
		a.term, a.revoked = term, map[uint64]uint64{}
	}
	a.revoked[numbers.lowest] = max(a.revoked[numbers.lowest], numbers.highest)
	for number := range a.running {
		if numbers.has(number) {
			return true
		}
	}
	return false
}
