package regions

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// A secondary region forwards a batch with writes to the primary region in the same form as a node
// forwards one to a shard's primary, including the user's ACL. A pipeline therefore costs one round
// trip. The reply is delayed until the writes have been replicated back, because applications write
// on one connection and read on another.
//
// For that, the other region's response has "marks": the version vectors that the local slots must
// reach to include the writes. If they take too long to arrive, the reply is sent anyway, and the
// writes become "pending". This region's nodes then remember the marks, and reads of those slots
// wait or are forwarded until the writes have arrived (pending.go).
//
// A link is an authenticated connection to a node of another region. Links are taken from a pool.

const (
	// arrivalTimeout limits that delay. After a timeout, the region counts as lagging for lateFor:
	// replies are not delayed, and their writes become pending (pending.go).
	arrivalTimeout = 2 * time.Second
	lateFor        = 5 * time.Second

	withdrawTimeout = 5 * time.Second // how long the other region has to end a withdrawn command

	guardEvery = 200 * time.Millisecond // the interval of the checks in guard
)

// A forwarder runs the batches of this node's clients in other regions. Safe for concurrent use.
type forwarder struct {
	ctx        context.Context
	membership *membershipStore
	links      *links
	heartbeats *heartbeater
	clients    Clients
	pending    pendingWrites

	late    atomic.Int64 // when a write last failed to arrive in time, monotonic ns
	stalled atomic.Int64 // when a forwarded read last timed out, monotonic ns
	watched atomic.Int32 // len(held)
	mu      sync.Mutex
	held    map[*fsm.Watch]heldWatch
}

// A heldWatch is a client's WATCH in another region. It has its own link, on which EXEC must
// follow.
type heldWatch struct {
	link *link               // nil if the watch has failed
	keys map[string]struct{} // guarded by forwarder.mu
}

func newForwarder(ctx context.Context, l *membershipStore, ls *links, g *heartbeater) *forwarder {
	return &forwarder{ctx: ctx, membership: l, links: ls, heartbeats: g, held: map[*fsm.Watch]heldWatch{}}
}

// linkOf returns the link of a watch, and whether the watch is remote. A failed remote watch has no
// link.
func (t *forwarder) linkOf(w *fsm.Watch) (l *link, elsewhere bool) {
	if w == nil || t.watched.Load() == 0 {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	h, elsewhere := t.held[w]
	return h.link, elsewhere
}

// keysOf returns the distinct keys of a remote watch, in no particular order.
func (t *forwarder) keysOf(w *fsm.Watch) (keys [][]byte) {
	if w == nil || t.watched.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.held[w].keys {
		keys = append(keys, []byte(key))
	}
	return keys
}

// has reports whether w is a remote watch, including a failed one.
func (t *forwarder) has(w *fsm.Watch) bool {
	_, elsewhere := t.linkOf(w)
	return elsewhere
}

// watches reports whether a batch has a transaction with a remote watch. Such a transaction is
// always the first operation of its batch.
func (t *forwarder) watches(u *fsm.Unit) bool { return t.has(u.Ops[0].Watch) }

// hold sets the link of a remote watch, and adds keys to it.
func (t *forwarder) hold(w *fsm.Watch, l *link, keys ...[]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := heldWatch{l, t.held[w].keys}
	if h.keys == nil {
		h.keys = map[string]struct{}{}
	}
	for _, key := range keys {
		h.keys[string(key)] = struct{}{}
	}
	t.held[w] = h
	t.watched.Store(int32(len(t.held)))
}

// connect returns a link to a primary region, or a notRun error, which tells the client that
// nothing was executed.
func (t *forwarder) connect(ctx context.Context, s *state, id stamp.Life) (*link, error) {
	switch home := t.heartbeats.of(id); {
	case s.Out:
		return nil, notRun(errRemoved)
	case id == s.ID || !s.Merges && !s.Ready:
		return nil, notRun(errPrimaryNotReady)
	case home.unreachable():
		return nil, notRun(errPrimaryUnreachable)
	}
	l, err := t.links.take(ctx, s.Member(id), s.Seeds)
	if err != nil {
		return nil, notRun(errPrimaryUnreachable)
	}
	return l, nil
}

// watch watches keys in their primary region. The client may read them locally, so the watch fails
// unless this region catches up with their state at the start of the watch.
func (t *forwarder) watch(s *state, w *fsm.Watch, db int, keys [][]byte) {
	l, begun := t.linkOf(w)
	// A watch that already has local keys cannot continue remotely, and so fails.
	if !begun && s.hasRegions() && !w.Any() && len(w.InRegion) == 0 {
		id, _ := watchesAt(s, keys)
		l, _ = t.connect(t.ctx, s, id)
	}
	if t.hold(w, l, keys...); l == nil {
		return
	}
	request := binary.AppendUvarint(nil, uint64(db))
	for _, key := range keys {
		request = wire.AppendBytes(request, key)
	}
	answer, err := l.call(t.ctx, callWatch, request)
	if r := (wire.Reader{Rest: answer}); err != nil || !t.await(readMarks(&r)) || r.Bad {
		l.close()
		t.hold(w, nil)
	}
}

func (t *forwarder) unwatch(w *fsm.Watch) {
	l, elsewhere := t.linkOf(w)
	if !elsewhere {
		return
	}
	t.mu.Lock()
	delete(t.held, w)
	t.watched.Store(int32(len(t.held)))
	t.mu.Unlock()
	if l == nil {
		return
	}
	go func() { // Ends with the reply, its timeout, or t.ctx.
		if _, err := l.call(t.ctx, callUnwatch, nil); err != nil {
			l.close()
		}
		t.links.give(l)
	}()
}

// do runs a batch, or its first operations, in the region with ID home.
func (t *forwarder) do(s *state, home stamp.Life, u *fsm.Unit) error {
	// The other replies must not wait for the blocking command.
	if last := len(u.Ops) - 1; u.Waiter != nil && last > 0 {
		return u.RunFirst(last, func(part *fsm.Unit) error { return t.do(s, home, part) })
	}
	l, elsewhere := t.linkOf(u.Ops[0].Watch)
	var err error
	switch {
	case u.Ops[0].Watch != nil && (!elsewhere || l == nil || l.broken || l.abandoned.Load() || l.id != home):
		// The keys are not watched in that region, or no longer. They may have changed, so the
		// transaction is aborted.
		u.Reply.NullArray()
		u.EndAt(1)
		return nil
	case l == nil:
		if l, err = t.connect(t.ctx, s, home); err != nil {
			return err
		}
		defer t.links.give(l)
	}
	return t.send(s, l, u)
}

func (t *forwarder) primaryUnreachable(s *state) bool {
	home := t.heartbeats.of(s.Home)
	return home.unreachable()
}

// send runs a batch in the region at the other end of a link.
func (t *forwarder) send(s *state, l *link, u *fsm.Unit) error {
	sent := u.Part(withoutHooks(u.Ops)...)
	sent.Waiter = u.Waiter
	// If several regions write, a script may be cached only in this one, so send its source in
	// place of its SHA1.
	if first := t.membership.server.First(); s.Merges && first != nil && u.Scripts() {
		first.View(func(m *fsm.Machine) { fsm.RegionOf(m).WithScripts(sent.Ops) })
	}
	// A link has at most one watch, so the other region ignores its number.
	request := fsm.AppendForward(nil, sent, func(*fsm.Watch) (uint64, bool) { return 1, true })
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	done := t.guard(l, u, cancel)
	l.noReplyTimeout = u.Waiter != nil
	answer, err := l.call(ctx, callRun, request)
	withdrawn := done()
	if withdrawn {
		l.close()
	}
	if _, refused := errors.AsType[refusal](err); refused && withdrawn {
		return store.ErrAbandoned
	} else if refused {
		return notRun(errPrimaryNotReady)
	}
	r := wire.Reader{Rest: answer}
	ran, failed, replies, marks := int(r.Number()), int(r.Number()), r.Bytes(), readMarks(&r)
	if err != nil || r.Bad || ran < 0 || ran >= len(u.Ops) || !u.TakeResults(r.Rest, replies) {
		u.ClearResults()
		if !u.Writes() {
			return notRun(errPrimaryUnreachable) // a read has no outcome to be uncertain about
		}
		return store.ErrUncertain
	}
	t.awaitOrDefer(marks, u)
	u.EndAt(cmp.Or(ran, len(u.Ops)))
	u.RelayAll(replies)
	u.Reply.Errors += failed
	return nil
}

// awaitOrDefer returns when this region has the writes of a batch, or has recorded them as pending.
// m has their marks. For a FLUSHALL in a region of release 0.6.0, it also returns after a timeout.
func (t *forwarder) awaitOrDefer(m marks, u *fsm.Unit) {
	if !slices.ContainsFunc(u.Ops, func(op fsm.Op) bool { return op.Stewarded() }) && len(m.writes) > 0 {
		// The sum of all vectors (m.writes) normally comes only with a change to the function
		// libraries (Stewarded). Release 0.6.0 also sends it for FLUSHALL, in place of the slots'
		// vectors. Without those, the write cannot become pending.
		t.await(m)
		m.writes, m.functions = nil, 0
	}
	if m.empty() {
		return
	}
	if monotonic.Since(t.late.Load()) > lateFor {
		if t.awaitUntil(&m, time.Now().Add(arrivalTimeout)) {
			return
		}
		t.late.Store(monotonic.Now())
	}
	t.pending.add(m)
	t.pending.addWriter(u.Client)
	t.sharePending(m, false)
}

// guard calls end if the batch's client disconnects or the other region becomes unreachable, until
// done is called.
//
// It withdraws a blocked command by closing only the sending side of the link. The other region
// then ends the wait as for a disconnection, but can still reply with an element that it has just
// popped.
func (t *forwarder) guard(l *link, u *fsm.Unit, end func()) (done func() (withdrawn bool)) {
	var withdrawnAt time.Time
	var mu sync.Mutex // held while u is accessed
	var timer *time.Timer
	over := false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(guardEvery, func() {
		mu.Lock()
		defer mu.Unlock()
		switch home := t.heartbeats.of(l.id); {
		case over:
		case u.Abandoned != nil && u.Abandoned(), home.unreachable() && time.Since(home.heard) > reachableFor:
			end()
		case !withdrawnAt.IsZero() && time.Since(withdrawnAt) > withdrawTimeout:
			end()
		default:
			if withdrawnAt.IsZero() && u.Waiter != nil && u.Withdrawn != nil && u.Withdrawn() {
				withdrawnAt = time.Now()
				l.closeWrite()
			}
			timer.Reset(guardEvery)
		}
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		over = true
		timer.Stop()
		return !withdrawnAt.IsZero()
	}
}

// withoutHooks runs the Before hooks of ops, and returns copies without hooks for forwarding. Those
// hooks register the keys that a client reads for CLIENT TRACKING. They run here, because the
// invalidations come from this region when the replicated changes arrive.
func withoutHooks(ops []fsm.Op) []fsm.Op {
	ops = slices.Clone(ops)
	for i := range ops {
		op := &ops[i]
		if op.Before != nil {
			op.Before()
		}
		op.Before, op.Nested, op.Also, op.Tx = nil, nil, nil, withoutHooks(op.Tx)
	}
	return ops
}

// await waits up to arrivalTimeout for this region to reach m, and reports whether it has.
func (t *forwarder) await(m marks) bool { return t.awaitUntil(&m, time.Now().Add(arrivalTimeout)) }

// awaitUntil is await with a deadline. It leaves in m what has not arrived.
func (t *forwarder) awaitUntil(m *marks, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(t.ctx, deadline)
	defer cancel()
	for b := backoff(500*time.Microsecond, 20*time.Millisecond); !m.reached(ctx, t.membership.server); {
		if !b.Sleep(ctx) {
			return false
		}
	}
	return true
}

// newReply returns a writer for the reply to an internal operation.
func newReply() *resp.Writer { return &resp.Writer{Proto: 2} }
