package regions

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// A copy sends a unit that writes to the home as a node sends one to its leader, with the rules of its user, so that a pipeline costs one round trip. The
// reply waits until the copy has the write: programs write on one connection and read on another.

const (
	// arrivesWithin is how long a reply waits for that. Then the region counts as late for lateFor:
	// replies don't wait, and their writes are pending (pending.go).
	arrivesWithin = 2 * time.Second
	lateFor       = 5 * time.Second

	withdrawWithin = 5 * time.Second // how long the other region has to end a withdrawn command

	guardEvery = 200 * time.Millisecond // while the home has a unit: whether its client is still there, and the home
)

// through runs units of this node's clients at the home. Safe for concurrent use.
type through struct {
	ctx     context.Context
	ledger  *ledger
	links   *links
	greeter *greeter
	clients Clients
	pending pendingWrites

	late    atomic.Int64 // when a write hasn't arrived in time, Unix ns
	stalled atomic.Int64 // when a forwarded read last timed out, Unix ns
	watched atomic.Int32 // len(held)
	mu      sync.Mutex
	held    map[*fsm.Watch]heldWatch
}

// heldWatch is a watch that a home has.
type heldWatch struct {
	link *link               // nil: it is broken
	keys map[string]struct{} // guarded by through.mu
}

func newThrough(ctx context.Context, l *ledger, ls *links, g *greeter) *through {
	return &through{ctx: ctx, ledger: l, links: ls, greeter: g, held: map[*fsm.Watch]heldWatch{}}
}

// linkOf returns the link of a watch, and whether a home has that watch or had it.
func (t *through) linkOf(w *fsm.Watch) (l *link, elsewhere bool) {
	if w == nil || t.watched.Load() == 0 {
		return nil, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	h, elsewhere := t.held[w]
	return h.link, elsewhere
}

// keysOf returns those that a home watches, each once and in no order.
func (t *through) keysOf(w *fsm.Watch) (keys [][]byte) {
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

// has reports whether a watch was begun while this region was a copy.
func (t *through) has(w *fsm.Watch) bool {
	_, elsewhere := t.linkOf(w)
	return elsewhere
}

// watches reports whether a unit begins with a transaction that has such a watch. It is the first step of its unit.
func (t *through) watches(u *fsm.Unit) bool { return t.has(u.Ops[0].Watch) }

// hold notes the link of a watch, and that it has more keys.
func (t *through) hold(w *fsm.Watch, l *link, keys ...[]byte) {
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

// reach returns a link with a home, or why nothing can run there.
func (t *through) reach(ctx context.Context, s *state, id stamp.Life) (*link, error) {
	switch home := t.greeter.of(id); {
	case s.Out:
		return nil, notRun(errGivenUp)
	case id == s.ID || !s.Merges && !s.Ready:
		return nil, notRun(errNoHomeYet)
	case home.lost():
		return nil, notRun(errNoHome)
	}
	l, err := t.links.take(ctx, s.Member(id), s.Seeds)
	if err != nil {
		return nil, notRun(errNoHome)
	}
	return l, nil
}

// watch has the home watch keys. They are read here, so the watch only holds if this region then has what the home had of them.
func (t *through) watch(s *state, w *fsm.Watch, db int, keys [][]byte) {
	l, begun := t.linkOf(w)
	if !begun && s.has() && !w.Any() { // else it was begun here, when this region was the home
		id, _ := watchesAt(s, keys)
		l, _ = t.reach(t.ctx, s, id)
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

func (t *through) unwatch(w *fsm.Watch) {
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
	go func() { // Ends with the answer, for which there is a limit, or with t.ctx.
		if _, err := l.call(t.ctx, callUnwatch, nil); err != nil {
			l.close()
		}
		t.links.give(l)
	}()
}

// do runs a unit at a home, or its first steps.
func (t *through) do(s *state, home stamp.Life, u *fsm.Unit) error {
	if last := len(u.Ops) - 1; u.Waiter != nil && last > 0 { // their replies are not to wait
		return u.RunFirst(last, func(part *fsm.Unit) error { return t.do(s, home, part) })
	}
	l, elsewhere := t.linkOf(u.Ops[0].Watch)
	var err error
	switch {
	case u.Ops[0].Watch != nil && (!elsewhere || l == nil || l.broken || l.abandoned.Load() || l.id != home):
		u.Reply.NullArray()
		u.Ran = min(1, len(u.Ops)-1)
		return nil
	case l == nil:
		if l, err = t.reach(t.ctx, s, home); err != nil {
			return err
		}
		defer t.links.give(l)
	}
	return t.send(s, l, u)
}

func (t *through) homeLost(s *state) bool {
	home := t.greeter.of(s.Home)
	return home.lost()
}

// send has the other end of a link run a unit.
func (t *through) send(s *state, l *link, u *fsm.Unit) error {
	sent := u.Part(withoutHooks(u.Ops)...)
	sent.Waiter = u.Waiter
	if first := t.ledger.server.First(); s.Merges && first != nil && u.Scripts() { // they were loaded here
		first.View(func(m *fsm.Machine) { fsm.RegionOf(m).WithScripts(sent.Ops) })
	}
	request := fsm.AppendForward(nil, sent, func(*fsm.Watch) (uint64, bool) { return 1, true })
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	done := t.guard(l, u, cancel)
	l.patient = u.Waiter != nil
	answer, err := l.call(ctx, callRun, request)
	withdrawn := done()
	if withdrawn {
		l.close()
	}
	if _, refused := errors.AsType[refusal](err); refused && withdrawn {
		return store.ErrAbandoned
	} else if refused {
		return notRun(errNoHomeYet)
	}
	r := wire.Reader{Rest: answer}
	ran, failed, replies, marks := int(r.Number()), int(r.Number()), r.Bytes(), readMarks(&r)
	if err != nil || r.Bad || ran < 0 || ran >= len(u.Ops) || !u.TakeResults(r.Rest, replies) {
		u.ClearResults()
		if !u.Writes() {
			return notRun(errNoHome) // a read has no outcome to be uncertain about
		}
		return store.ErrUncertain
	}
	t.awaitOrDefer(marks, u)
	u.Reply.Raw(replies)
	u.Reply.Errors, u.Ran, u.Missing = u.Reply.Errors+failed, ran, 0
	return nil
}

// awaitOrDefer returns when this region has the writes of a batch, or has recorded them as pending.
func (t *through) awaitOrDefer(m marks, u *fsm.Unit) {
	if !slices.ContainsFunc(u.Ops, func(op fsm.Op) bool { return op.Stewarded() }) && len(m.writes) > 0 {
		t.await(m) // release 0.6.0 reports only totals for FLUSHALL, which cannot become pending
		m.writes, m.functions = nil, 0
	}
	if m.empty() {
		return
	}
	if time.Since(time.Unix(0, t.late.Load())) > lateFor {
		if t.awaitUntil(&m, time.Now().Add(arrivesWithin)) {
			return
		}
		t.late.Store(time.Now().UnixNano())
	}
	t.pending.add(m)
	t.pending.addWriter(u.Client)
	t.sharePending(m, false)
}

// guard calls end when a unit's client has gone, or the home, until done is called.
//
// It withdraws a blocked command by closing only the sending side of the link. The other region then
// ends the wait as for a disconnection, but can still reply with an element that it has just popped.
func (t *through) guard(l *link, u *fsm.Unit, end func()) (done func() (withdrawn bool)) {
	var withdrawnAt time.Time
	var mu sync.Mutex // held while u is looked at
	var timer *time.Timer
	over := false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(guardEvery, func() {
		mu.Lock()
		defer mu.Unlock()
		switch home := t.greeter.of(l.id); {
		case over:
		case u.Abandoned != nil && u.Abandoned(), home.lost() && time.Since(home.heard) > reachedFor:
			end()
		case !withdrawnAt.IsZero() && time.Since(withdrawnAt) > withdrawWithin:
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

// withoutHooks returns steps as the home gets them. Who caches keys hears of changes from this region, when they arrive.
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

// await waits until this region is as far as marks say, and reports whether it is.
func (t *through) await(m marks) bool { return t.awaitUntil(&m, time.Now().Add(arrivesWithin)) }

// awaitUntil is await with a deadline. It leaves in m what has not arrived.
func (t *through) awaitUntil(m *marks, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(t.ctx, deadline)
	defer cancel()
	for b := backoff(500*time.Microsecond, 20*time.Millisecond); !m.reached(ctx, t.ledger.server); {
		if !b.Sleep(ctx) {
			return false
		}
	}
	return true
}

// newReply is a writer for replies that aren't a client's.
func newReply() *resp.Writer { return &resp.Writer{Proto: 2} }
