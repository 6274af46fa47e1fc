package fsm

import (
	"container/list"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// WaitingClients are clients that wait for a key, and connections that watch one.
type WaitingClients struct {
	m       *Machine
	waiters *Waiters
	watches Watches
}

// Waiters returns the blocking commands that wait.
func (wt *WaitingClients) Waiters() *Waiters { return wt.waiters }

// settle registers the command if it wants to wait. One that has waited before
// keeps its place: its key has lost again what it had.
func (wt *WaitingClients) settle(c *frame, cmd *Command) {
	w := c.waiter
	if w == nil {
		return
	}
	w.found = c.wants == nil
	if w.found && w.set != nil && w.Found != nil {
		w.Found()
	}
	if !w.found && w.set == nil {
		wt.waiters.add(w, c, cmd, c.wants)
	}
}

// Park registers the waiter of a unit whose only step is a blocking command
// that finds none of its keys, and reports true. So it need not be logged that
// nothing happened. The caller makes sure, before or after, that the state is
// recent enough. Safe beside reads.
func (wt *WaitingClients) Park(u *Unit, now int64) bool {
	op := &u.Ops[0]
	if u.Waiter == nil || len(u.Ops) != 1 || op.Cmd == nil || op.Cmd.Wait == nil || wt.m.unserved(op.slot(wt.m), op.Across) >= 0 {
		return false
	}
	reply := *u.Reply
	reply.Discard = true // what is wrong with the arguments, its handler says
	var c frame
	c.bind(wt.m, max(now, wt.m.now), &reply)
	c.Args, c.DB, c.across, c.waiter = op.Args, op.DB, op.Across, u.Waiter
	w, ok := op.Cmd.Wait(&c.ReadCall)
	if !ok {
		return false
	}
	for _, key := range w.Keys {
		if c.Peek(key) != nil || c.aged {
			return false
		}
	}
	wt.waiters.add(u.Waiter, &c, op.Cmd, &w)
	return true
}

// review runs after an entry: of the keys that were touched it keeps those that have something for somebody, and it sends
// away those who wait for slots that the group has lost.
func (wt *WaitingClients) review() {
	s := wt.waiters
	if s.n.Load() == 0 && !s.due.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.moved {
		s.moved = false
		for _, w := range s.all() {
			if w.turn != nil {
				continue // its watch breaks
			}
			w.locate()
			slot := wt.m.unserved(w.slot, w.slots)
			if w.state != stateWaiting || slot < 0 {
				continue
			}
			if wt.m.Transfer.sealed != nil && wt.m.Transfer.sealed.Has(uint16(slot)) {
				s.moved = true // it goes on waiting until the slot has an owner again
			} else {
				wt.m.redirect(&w.reply, uint16(slot))
				s.finish(w, Served, nil)
			}
		}
	}
	kept := s.ready[:0]
	for _, k := range s.ready {
		if !wt.m.KeyLoans.lentEntry(k.db, k.key) && concerns(s.keys[k], k.key, wt.valueAt(k, wt.m.now), wt.m.now) { // one that is lent comes back
			kept = append(kept, k)
			s.call(k, wt.valueAt(k, wt.m.now), wt.m.now) // before whoever has changed it goes on
		} else {
			delete(s.marked, k)
		}
	}
	s.ready = kept
	s.update()
}

// valueAt returns the entry of a key, nil if it is missing or expired. Called with waiters.mu held.
func (wt *WaitingClients) valueAt(k watchedKey, now int64) *keyspace.Entry {
	key := []byte(k.key)
	e := wt.m.ks.DB(k.db).Find(hashslot.Of(key), key)
	if e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= now {
		wt.waiters.stale = wt.waiters.stale || wt.waiters.keys[k] != nil
		return nil
	}
	return e
}

// concerns reports whether what is at a key is something for a waiter.
func concerns(queue *list.List, key string, e *keyspace.Entry, now int64) bool {
	if queue == nil {
		return false
	}
	for el := queue.Front(); el != nil; el = el.Next() {
		if w := &el.Value.(*Waiter).wait; canServe(w, key, e, now) || endsWait(w, e) {
			return true
		}
	}
	return false
}

// canServe reports whether the value at a key, nil for none, has something for the command now.
func canServe(w *Wait, key string, e *keyspace.Entry, now int64) bool {
	return e != nil && e.Kind() == w.Kind && (w.Has == nil || w.Has(key, e) || w.Due != nil && w.Due(e, now) <= now)
}

// endsWait reports whether the command can't go on waiting with this at one of its keys.
func endsWait(w *Wait, e *keyspace.Entry) bool {
	return w.Gone != nil && (e == nil || e.Kind() != w.Kind)
}

// waitError returns the error reply with which the command would end at this key if it came now, or "".
func waitError(w *Wait, key string, e *keyspace.Entry) string {
	switch {
	case w.Gone == nil:
		return ""
	case e != nil && e.Kind() != w.Kind:
		return call.ErrWrongType
	}
	return w.Gone(key, e)
}

// Claim takes waiters for which there is something, up to limit, in the order
// in which their keys were changed and they came: the units run their commands
// again, each on the one key. A claimed waiter is out of its session's
// hands until Deliver says what came of it. Safe beside reads.
func (wt *WaitingClients) Claim(now int64, limit int) []*Unit {
	s := wt.waiters
	s.mu.Lock()
	defer s.mu.Unlock()
	var units []*Unit
	for len(s.ready) > 0 && len(units) < limit {
		k := s.ready[0]
		s.ready = s.ready[1:]
		delete(s.marked, k)
		if wt.m.KeyLoans.lentEntry(k.db, k.key) {
			continue
		}
		units = wt.claimKey(units, k, wt.valueAt(k, now), now, limit)
	}
	s.update()
	return units
}

func (wt *WaitingClients) claimKey(units []*Unit, k watchedKey, e *keyspace.Entry, now int64, limit int) []*Unit {
	s := wt.waiters
	queue := s.keys[k]
	if queue == nil {
		return units
	}
	left, one := supply(e), true
	var next *list.Element
	for el := queue.Front(); el != nil && (left > 0 || e == nil); el = next {
		next = el.Next()
		w := el.Value.(*Waiter)
		switch {
		case w.turn != nil:
			if w.called(k, e, now) {
				return units // those behind it wait for what it does
			}
		case w.state != stateWaiting:
			w.missed = append(w.missed, k)
		case endsWait(&w.wait, e):
			for _, k := range w.keys { // the first in the client's order counts, also if it isn't the one that is lost
				if text := waitError(&w.wait, k.key, wt.valueAt(k, now)); text != "" {
					w.reply.Error(text)
					break
				}
			}
			s.finish(w, Served, nil)
		case !canServe(&w.wait, k.key, e, now):
		case len(units) == limit:
			s.mark(k)
			return units
		case wt.needsLent(w, k):
			s.held = append(s.held, k)
		default:
			one = one && w.wait.One
			left--
			units = append(units, s.serve(w, k))
		}
	}
	if left == 0 && one && len(units) > 0 {
		if s.emptied == nil {
			s.emptied = map[watchedKey]bool{}
		}
		s.emptied[k] = true
	}
	return units
}

// ComeDue looks for waiters for whom time alone brings something: pending entries of a stream that wait for too long. It reports whether
// there is one by now, whom Claim takes then, and else when to look again (Unix ms). Safe beside reads.
func (wt *WaitingClients) ComeDue(now int64) (come bool, next int64) {
	s := wt.waiters
	next = math.MaxInt64
	if s.timed.Load() == 0 {
		return false, next
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.all() {
		if w.wait.Due == nil || w.state != stateWaiting {
			continue
		}
		for _, k := range w.keys {
			if e := wt.valueAt(k, now); e != nil && e.Kind() == w.wait.Kind && !wt.m.KeyLoans.lentEntry(k.db, k.key) {
				at := w.wait.Due(e, now)
				if next = min(next, at); at <= now {
					s.mark(k)
					come = true
				}
			}
		}
	}
	s.update()
	return come, next
}

// needsLent reports whether a waiter that could be served with what is at a key would change another one that is lent: BLMOVE.
func (wt *WaitingClients) needsLent(w *Waiter, k watchedKey) (lent bool) {
	if wt.m.KeyLoans.Open() == 0 {
		return false
	}
	op := Op{Cmd: w.cmd, Args: w.argsFor(k), DB: w.db}
	op.Uses(func(db int, key []byte, use Use) { lent = lent || wt.m.KeyLoans.LentTo(db, key, use.Writes) != 0 })
	return lent
}

// serve returns the unit of a waiter that is going to be served with what is at a key.
func (s *Waiters) serve(w *Waiter, k watchedKey) *Unit {
	w.state, w.on, w.missed = stateServing, k, w.missed[:0]
	s.serving++
	return w.unit()
}

// supply is how many waiters a value has something for, at the most.
func supply(e *keyspace.Entry) int {
	if e != nil {
		switch e.Kind() {
		case keyspace.KindList:
			return e.List().Len()
		case keyspace.KindZSet:
			return e.ZSet().Len()
		default: // Any number of waiters may be served.
		}
	}
	return int(^uint(0) >> 1) // what is read there stays there
}

// unit is the waiter's command, to be run again on the key it is served with.
func (w *Waiter) unit() *Unit {
	op := Op{Cmd: w.cmd, Args: w.argsFor(w.on), DB: w.db, Slot: w.slot, Across: w.slots, Before: w.Before}
	if w.wait.Only != nil {
		op.Slot = int(hashslot.Of([]byte(w.on.key))) // that is its first key now, by which the other replicas go
	}
	return &Unit{Ops: []Op{op}, Reply: &w.reply, Client: w.Client, Waiter: w}
}

// locate notes the slots of a waiter's keys if they are several. Nobody has said so of a command that was sent when the server had one group.
func (w *Waiter) locate() {
	if w.slots != nil {
		return
	}
	keys, _ := w.cmd.AppendKeys(nil, w.args)
	all := make([]uint16, len(keys))
	for i, at := range keys {
		all[i] = hashslot.Of(w.args[at])
	}
	if slices.Sort(all); len(all) > 1 && all[0] != all[len(all)-1] {
		w.slots = slices.Compact(all)
	}
}

// argsFor returns the arguments with which the command looks at one of its keys.
func (w *Waiter) argsFor(k watchedKey) [][]byte {
	if w.wait.Only == nil {
		return w.args
	}
	return w.wait.Only(w.args, []byte(k.key))
}

// Deliver says what came of a claimed waiter's unit: nil, or an error of the
// group; with again nothing was executed and the waiter goes on waiting.
func (s *Waiters) Deliver(u *Unit, err error, again bool) {
	w := u.Waiter
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.serving--; s.serving == 0 {
		clear(s.emptied)
		clear(s.ahead)
	}
	k := w.on
	switch {
	case err == nil && w.found:
		w.index = u.Index
		s.finish(w, Served, nil)
		s.mark(k) // the next may find something, too
	case err != nil && !again:
		w.reply.Buf = w.reply.Buf[:0]
		s.finish(w, Failed, err)
	default:
		w.reply.Buf = w.reply.Buf[:0]
		w.state = stateWaiting
		if w.asked != Waiting {
			s.finish(w, w.asked, nil)
			s.mark(k)
			break
		}
		if err != nil {
			s.mark(k)
		}
		for _, other := range w.missed {
			s.mark(other)
		}
	}
	s.update()
}
