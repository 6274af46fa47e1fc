package fsm

import (
	"container/list"
	"math"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/slots/hashslot"
)

// WaitingClients tracks the clients that are blocked on keys or watch them.
type WaitingClients struct {
	// ownChanges is set while a blocked command runs again. It holds back the command's invalidations until
	// Waiter.Found has been called, so that they follow its reply.
	ownChanges *attempt

	m       *Machine
	waiters *Waiters
	watches Watches
}

// Waiters returns the blocked commands.
func (wt *WaitingClients) Waiters() *Waiters { return wt.waiters }

// settle registers the command as a waiter if it has blocked. A retried command that found its key
// empty again keeps its position in the queue.
func (wt *WaitingClients) settle(c *frame, cmd *Command) {
	w := c.waiter
	if w == nil {
		return
	}
	defer panics.Exit() // Neither a read nor a rebuild of the machine discards the waiters.
	w.found = c.wants == nil
	if w.found && w.set != nil && w.Found != nil {
		w.Found()
	}
	if !w.found && w.set == nil {
		wt.waiters.add(w, c, cmd, c.wants)
	}
}

// Park registers the batch's waiter and returns true if the only operation is a blocking command
// none of whose keys exist, or that waits for an existing key to disappear. This
// avoids a log entry that would change nothing. The caller must
// confirm, before or afterwards, that the state is recent enough. Park may run concurrently with
// reads.
func (wt *WaitingClients) Park(u *Unit, now int64) bool {
	op := &u.Ops[0]
	if u.Waiter == nil || len(u.Ops) != 1 || op.Cmd == nil || op.Cmd.Wait == nil || wt.m.unserved(op.slot(wt.m), op.Across) >= 0 {
		return false
	}
	if op.Cmd.Flags.Has(command.DenyOOM) && wt.m.OutOfMemory() {
		return false // It is refused instead.
	}
	reply := *u.Reply
	reply.Discard = true // The handler reports invalid arguments later.
	var c frame
	c.bind(wt.m, max(now, wt.m.now), &reply)
	c.Args, c.DB, c.across, c.waiter = op.Args, op.DB, op.Across, u.Waiter
	w, ok := op.Cmd.Wait(&c.ReadCall)
	if !ok || w.Gone != nil {
		return false
	}
	for _, key := range w.Keys {
		if (c.Peek(key) == nil) == w.Absent || c.aged {
			return false
		}
	}
	wt.waiters.add(u.Waiter, &c, op.Cmd, &w)
	return true
}

// review runs after each entry. It redirects the waiters whose slots the shard has lost, and keeps
// only those changed keys marked as ready that concern a waiter.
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
				continue // Its watch is invalidated instead.
			}
			w.locate()
			slot := wt.m.unserved(w.slot, w.slots)
			if w.state != stateWaiting || slot < 0 {
				continue
			}
			if wt.m.Transfer.sealed != nil && wt.m.Transfer.sealed.Has(uint16(slot)) {
				s.moved = true // It waits until the slot has an owner again.
			} else {
				wt.m.redirect(&w.reply, uint16(slot))
				w.moved = true
				s.finish(w, Served, nil)
			}
		}
	}
	kept := s.ready[:0]
	for _, k := range s.ready {
		if !wt.postpones(k) && concerns(s.keys[k], k.key, wt.valueAt(k, wt.m.now), wt.m.now) {
			kept = append(kept, k)
			s.call(k, wt.valueAt(k, wt.m.now), wt.m.now) // Before the writing client continues.
		} else {
			delete(s.marked, k)
		}
	}
	s.ready = kept
	s.update()
}

// valueAt returns the entry of a key, or nil if it is missing or has expired. The caller holds
// waiters.mu.
func (wt *WaitingClients) valueAt(k watchedKey, now int64) *keyspace.Entry {
	key := []byte(k.key)
	e := wt.m.ks.DB(k.db).Find(hashslot.Of(key), key)
	if e != nil && e.ExpireAt() != 0 && e.ExpireAt() <= now {
		wt.waiters.stale = wt.waiters.stale || wt.waiters.keys[k] != nil
		return nil
	}
	return e
}

// concerns reports whether the key's entry e can serve a waiter in the queue, or ends its wait.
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

// canServe reports whether the key's entry e, which may be nil, can serve the command now.
func canServe(w *Wait, key string, e *keyspace.Entry, now int64) bool {
	if w.Absent {
		return e == nil
	}
	return e != nil && e.Kind() == w.Kind && (w.Has == nil || w.Has(key, e) || w.Due != nil && w.Due(e, now) <= now)
}

// endsWait reports whether the command must stop waiting because one of its keys now has the entry
// e.
func endsWait(w *Wait, e *keyspace.Entry) bool {
	return w.Gone != nil && (e == nil || e.Kind() != w.Kind)
}

// waitError returns the error that the command would get for this key if it arrived now, or "".
func waitError(w *Wait, key string, e *keyspace.Entry) string {
	switch {
	case w.Gone == nil:
		return ""
	case e != nil && e.Kind() != w.Kind:
		return call.ErrWrongType
	}
	return w.Gone(key, e)
}

// Claim takes up to limit waiters that can be served, ordered by when their keys changed and then
// by arrival. It returns batches that retry each command on the one ready key. A session has no
// control over a claimed waiter until Deliver reports the result. Claim may run concurrently with
// reads.
func (wt *WaitingClients) Claim(now int64, limit int) []*Unit {
	s := wt.waiters
	s.mu.Lock()
	defer s.mu.Unlock()
	var units []*Unit
	for len(s.ready) > 0 && len(units) < limit {
		k := s.ready[0]
		s.ready = s.ready[1:]
		delete(s.marked, k)
		if wt.postpones(k) {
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
	creating := false  // An earlier waiter is about to create the key.
	var taken []string // The consumer groups in which a remote command has its turn.
	var next *list.Element
	for el := queue.Front(); el != nil && (left > 0 || e == nil); el = next {
		next = el.Next()
		w := el.Value.(*Waiter)
		switch {
		case w.wait.Gone != nil && slices.Contains(taken, w.wait.Group):
		case w.turn != nil:
			// Later waiters for the same elements wait for the remote command's outcome.
			switch {
			case !w.called(k, e, now):
			case w.wait.Kind != keyspace.KindStream:
				return units
			case w.wait.Gone != nil:
				taken = append(taken, w.wait.Group)
			}
		case w.state != stateWaiting:
			w.missed, creating = append(w.missed, k), creating || w.wait.Absent
		case w.wait.Absent && creating:
		case endsWait(&w.wait, e):
			// The first error in argument order counts, even if it is for another key.
			for _, k := range w.keys {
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
			one, creating = one && w.wait.One, creating || w.wait.Absent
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

// ComeDue finds waiters that become ready through time alone, because pending stream entries have
// been idle long enough. It reports whether any is ready for Claim, and otherwise when to check
// again, in Unix milliseconds. It may run concurrently with reads.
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

// postpones reports whether a cross-shard transaction has locked a ready key. It is then checked again when
// a lock ends. The caller holds Waiters.mu.
func (wt *WaitingClients) postpones(k watchedKey) bool {
	locked := wt.m.KeyLoans.all != nil || wt.m.KeyLoans.lentEntry(k.db, k.key)
	if locked {
		wt.waiters.held = append(wt.waiters.held, k)
	}
	return locked
}

// needsLent reports whether serving w from k needs another key that a cross-shard transaction has
// locked, such as the destination of BLMOVE.
func (wt *WaitingClients) needsLent(w *Waiter, k watchedKey) (lent bool) {
	if wt.m.KeyLoans.Open() == 0 {
		return false
	}
	op := Op{Cmd: w.cmd, Args: w.argsFor(k), DB: w.db}
	op.Uses(func(db int, key []byte, use Use) { lent = lent || wt.m.KeyLoans.LentTo(db, key, use.Writes) != 0 })
	return lent
}

// serve marks w as being served from k, and returns its batch.
func (s *Waiters) serve(w *Waiter, k watchedKey) *Unit {
	w.state, w.on, w.missed = stateServing, k, w.missed[:0]
	s.serving++
	return w.unit()
}

// supply returns the maximum number of waiters that a value can serve.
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
	return int(^uint(0) >> 1) // Reading does not consume the value.
}

// unit returns a batch that retries the waiter's command on the key from which it is served.
func (w *Waiter) unit() *Unit {
	op := Op{Cmd: w.cmd, Args: w.argsFor(w.on), DB: w.db, Slot: w.slot, Across: w.slots, Before: w.Before, RunAs: w.as}
	if w.wait.Only != nil {
		// This is now the first key, from which the other replicas derive the slot.
		op.Slot = int(hashslot.Of([]byte(w.on.key)))
	}
	return &Unit{Ops: []Op{op}, Reply: &w.reply, Client: w.Client, Waiter: w, ticket: w.ticket}
}

// locate records the slots of a waiter's keys if there are several. They are not yet known for a
// command that was sent while the server had only one shard.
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

// argsFor returns the command's arguments, restricted to the key k.
func (w *Waiter) argsFor(k watchedKey) [][]byte {
	if w.wait.Only == nil {
		return w.args
	}
	return w.wait.Only(w.args, []byte(k.key))
}

// Deliver reports the result of a claimed waiter's batch. err is nil or the shard's error. If again
// is true, nothing was executed, and the waiter continues to wait.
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
		w.index, w.moved = u.Index, u.Ops[0].Result.Status == Skipped
		s.finish(w, Served, nil)
		s.mark(k) // The next waiter may also find an element.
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

// holdOwnChanges sets ownChanges until release is called.
func (wt *WaitingClients) holdOwnChanges() (release func()) {
	held := &attempt{}
	wt.ownChanges = held
	return func() {
		wt.ownChanges = nil
		held.notify()
	}
}
