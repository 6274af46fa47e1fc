package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// A command that is blocked on keys of several groups runs elsewhere (node/lending), but has its place among those who wait for the keys here: all
// are served in the order in which they came, whichever nodes they are at. When it is its turn it hears of that, and those behind it wait until
// its watch is gone: it has been served, or there was nothing for it.

// Place is that of a command which takes elements.
type Place struct {
	At     int64 // when it came, Unix ms
	Client int64 // as in Waiter
	Kind   keyspace.Kind

	// Turn is called when it is the command's turn at a key, once, under a lock.
	Turn func(key string)
}

// Place returns the place of a command that came at a time in Unix ms; nil: it takes nothing from others.
func (b *Blocked) Place(at, client int64) *Place {
	if b.wait.Kind != keyspace.KindList && b.wait.Kind != keyspace.KindZSet {
		return nil
	}
	return &Place{At: at, Client: client, Kind: b.wait.Kind}
}

// At returns the step that looks at one of the keys only, as a waiter is served with the key that was changed.
func (b *Blocked) At(key string) Op {
	op := b.Op
	if b.wait.Only != nil {
		op.Args, op.Across, op.Slot = b.wait.Only(op.Args, []byte(key)), nil, int(hashslot.Of([]byte(key)))
	}
	return op
}

// LineUp gives a watch with a Place that among the waiters for its keys. From then on it doesn't break because these change.
func (wt *WaitingClients) LineUp(w *Watch) { wt.waiters.lineUp(w) }

func (s *Waiters) lineUp(w *Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.waiter = &Waiter{Client: w.Place.Client, set: s, at: w.Place.At, wait: Wait{Kind: w.Place.Kind}, cmd: placeCommand, state: stateWaiting, turn: w.Place.Turn}
	for k := range w.keys {
		s.enqueue(w.waiter, k)
		s.mark(k) // there may be something already, for which others have their turn before
	}
	s.n.Add(1)
	s.update()
}

// called reports whether it is the turn of a command that runs elsewhere and stands first among the waiters for a key, and says so to it.
func (w *Waiter) called(k watchedKey, e *keyspace.Entry, now int64) bool {
	if w.state == stateWaiting && canServe(&w.wait, k.key, e, now) {
		w.state = stateServing
		w.turn(k.key)
	}
	return w.state == stateServing
}

// call calls the first waiter for a key, if its command runs elsewhere.
func (s *Waiters) call(k watchedKey, e *keyspace.Entry, now int64) {
	if queue := s.keys[k]; queue != nil {
		if w := queue.Front().Value.(*Waiter); w.turn != nil {
			w.called(k, e, now)
		}
	}
}

// placeCommand stands for the command, which is known only where it runs.
var placeCommand = &Command{}

// leave takes the place away, and has those behind it looked at.
func (s *Waiters) leave(w *Waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.state != stateEnded {
		s.finish(w, Left, nil)
	}
	for _, k := range w.keys {
		s.mark(k)
	}
	s.update()
}

// Elsewhere makes the waiter one whose command waits on another node, which alone knows whether it is being served.
// So it can't be ended here: end passes on that it should, under a lock, and must not block. Finish ends it.
func (w *Waiter) Elsewhere(slot int, timeout int64, end func(End)) {
	w.set = &Waiters{}
	w.set.n.Store(1)
	w.slot, w.wait.Timeout, w.elsewhere, w.state = slot, timeout, end, stateServing
}

// IsElsewhere reports whether the command waits on another node.
func (w *Waiter) IsElsewhere() bool { return w.elsewhere != nil }

// Finish ends a wait of Elsewhere: with the reply and the index of the entry, if it was served, or with an error.
func (w *Waiter) Finish(e End, reply []byte, index uint64, err error) {
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	if w.state == stateEnded {
		return
	}
	w.reply, w.index = resp.Writer{Buf: reply}, index
	w.set.finish(w, e, err)
}

// Again returns a waiter for another attempt of the same command.
func (w *Waiter) Again() *Waiter {
	return &Waiter{Wake: w.Wake, Before: w.Before, Found: w.Found, Client: w.Client}
}
