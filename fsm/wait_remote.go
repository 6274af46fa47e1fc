package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file handles blocked commands that run somewhere else.
//
// A command that blocks on keys of several shards runs on the client's node (node/lending). That
// node sets a Watch on the keys in each shard, which holds a Place in the shard's queues of blocked
// clients. Clients are thus served in order of arrival, whichever node they use. The command is
// notified when its turn comes. Later waiters that compete with it then wait until its watch is
// removed, which means that it was served or found nothing.
//
// The session's own Waiter is in none of these queues if the wait is managed by node/lending, or by
// a primary on another node. See Waiter.Elsewhere.

// Place is the queue position of a remote command.
type Place struct {
	At     int64 // The arrival time, in Unix milliseconds.
	Client int64 // Waiter.Client

	// Cmd is the command, and Args are those of Wait.Args. Below rules.OneWait, Cmd is nil, and the
	// command waits for any value of Kind.
	Cmd  *Command
	Args [][]byte
	DB   int
	Kind keyspace.Kind

	// Turn is called once, under a lock, when the command's turn comes at a key.
	Turn func(key string)
}

// Place returns the queue position below rules.OneWait, for a command that arrived at the given Unix
// time in milliseconds. It returns nil unless the command pops a list or a sorted set.
func (b *Blocked) Place(at, client int64) *Place {
	if b.wait.Kind != keyspace.KindList && b.wait.Kind != keyspace.KindZSet {
		return nil
	}
	return &Place{At: at, Client: client, Kind: b.wait.Kind}
}

// At returns the operation restricted to one key, because a waiter is served from the key that
// changed.
func (b *Blocked) At(key string) Op {
	op := b.Op
	if b.wait.Only != nil {
		op.Args, op.Across, op.Slot = b.wait.Only(op.Args, []byte(key)), nil, int(hashslot.Of([]byte(key)))
	}
	return op
}

// Poppable returns the keys that exist in values, in the command's order, if it pops from one of
// several lists or sorted sets. b may be nil.
func (b *Blocked) Poppable(values []HeldKey) (keys []string) {
	if b == nil || b.wait.Only == nil || b.wait.Kind == keyspace.KindStream {
		return nil
	}
	exists := map[string]bool{}
	for i := range values {
		exists[string(values[i].Key)] = values[i].Value != nil
	}
	for _, key := range b.Keys {
		if exists[string(key)] {
			keys = append(keys, string(key))
		}
	}
	return keys
}

// LineUp adds a watch that has a Place to the queues of its keys. From then on, changes to these
// keys do not invalidate the watch. Its Touched function is also called if the command would fail.
func (wt *WaitingClients) LineUp(w *Watch) {
	p := w.Place
	w.waiter = &Waiter{Client: p.Client, set: wt.waiters, at: p.At, wait: Wait{Kind: p.Kind}, cmd: placeCommand, turn: p.Turn, fails: w.Touched}
	if p.Cmd != nil && p.Cmd.Wait != nil {
		if wait, ok := p.Cmd.Wait(&wt.m.probe(p.DB, p.Args, wt.m.now).ReadCall); ok {
			w.waiter.cmd, w.waiter.wait = p.Cmd, wait
		}
	}
	w.waiter.wait.One = false // No entry serves it.
	wt.waiters.lineUp(w)
}

func (s *Waiters) lineUp(w *Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range w.keys {
		s.enqueue(w.waiter, k)
		s.mark(k) // The key may already have elements. Earlier waiters get them first.
	}
	s.begin(w.waiter)
	s.update()
}

// called reports whether it is the turn of a remote command that is first in a key's queue. It
// notifies the command when the turn begins.
func (w *Waiter) called(k watchedKey, e *keyspace.Entry, now int64) bool {
	switch {
	case w.state != stateWaiting:
	case w.fails != nil && (endsWait(&w.wait, e) || waitError(&w.wait, k.key, e) != ""):
		w.state = stateServing
		w.fails()
	case canServe(&w.wait, k.key, e, now):
		w.state = stateServing
		w.turn(k.key)
	}
	return w.state == stateServing
}

// call notifies the first waiter for a key, if it is a remote command that can be served.
func (s *Waiters) call(k watchedKey, e *keyspace.Entry, now int64) {
	if queue := s.keys[k]; queue != nil {
		if w := queue.Front().Value.(*Waiter); w.turn != nil {
			w.called(k, e, now)
		}
	}
}

// placeCommand is a placeholder for the remote command, which is known only where it runs.
var placeCommand = &Command{}

// leave removes a remote command from its queues, and marks its keys as ready, so that the next
// waiters are considered.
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

// Elsewhere marks a session's command as waiting outside this node's shards: at the primary to
// which it was forwarded (node/forward), or in a goroutine that watches several shards
// (node/lending). Only that party knows whether the command is being served, so a request to end
// the wait, such as a timeout, is passed to end, which runs under a lock and must not block. Only
// Finish ends the wait.
func (w *Waiter) Elsewhere(slot int, timeout int64, end func(End)) {
	w.set = &Waiters{}
	w.set.n.Store(1)
	w.slot, w.wait.Timeout, w.elsewhere, w.state = slot, timeout, end, stateServing
}

// SetArgs sets the result of Args for a wait that is about to begin with Elsewhere.
func (w *Waiter) SetArgs(args [][]byte) { w.args = args }

// IsElsewhere reports whether Elsewhere began the wait.
func (w *Waiter) IsElsewhere() bool { return w.elsewhere != nil }

// Finish ends a wait that Elsewhere began, either with the reply and the index of the entry that
// served the command, or with an error. A request to end the wait takes precedence over Deposed,
// because the former primary may have missed it.
func (w *Waiter) Finish(e End, reply []byte, index uint64, err error) {
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	if w.state == stateEnded {
		return
	}
	if e == Deposed && w.asked != Waiting {
		e = w.asked
	}
	w.reply, w.index, w.moved = resp.Writer{Buf: reply}, index, inferMoved(reply)
	w.set.finish(w, e, err)
}

// Again returns a waiter for another attempt of the same command.
func (w *Waiter) Again() *Waiter {
	return &Waiter{Wake: w.Wake, Before: w.Before, Found: w.Found, Client: w.Client}
}
