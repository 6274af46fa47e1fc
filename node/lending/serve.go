package lending

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A cross-shard transaction locks keys in its participating shards, which send their values (a
// "loan"). It runs in a coordinating shard, which returns the new values in write-backs that unlock
// the keys. Reads and blocked commands instead read and watch keys without locking them (a "look").
//
// The client's node drives the transaction. A lock's number is the index of the participant's log
// entry that took it, and a write-back stores its values only if it names that number. If a lock
// stays for too long, the participant recovers it: it asks whether the client's node is still at
// work (askOurs), and otherwise fetches the write-back itself (svcOutcome).

// These are the RPC services for cross-shard transactions, shown as "request -> response". The
// client's node calls the shards' primaries, and the primaries call each other. The services
// require rules.LendsKeys, and own the numbers 210 to 219. wire.go describes the fields.
const (
	// svcLend locks keys: shard, transaction, flags, keys, optional fields (see below) -> u8
	// lockGranted and the loan; lockPending; or lockTooLarge, the size and the largest key's index.
	svcLend byte = iota + 210
	// svcLent sends the result that follows lockPending to the client's node: ID, shard, error
	// code, loan -> nothing.
	svcLent
	// svcTakeBack writes back and unlocks: shard, ID, lock number, changed values, optional passOn
	// -> nothing.
	svcTakeBack
	// svcOutcome gets a write-back from the coordinating shard, and aborts the transaction if it
	// has not run: transaction, participant -> lock number (0 if none is pending), changed values.
	svcOutcome
	// svcTicks reads the coordinating shard's logical clock, by which a transaction times out:
	// shard -> ticks.
	svcTicks
	// svcAsk carries small requests: u8 type, arguments -> u8 1 for yes; nothing for tellReplies.
	svcAsk
	// svcLook reads and watches keys: look number, u8 flags (1 requests svcTouched), shard, keys,
	// the queue position if lookHasPlace is set, optional commands -> u8 1, values and replies; or
	// u8 0.
	svcLook
	// svcUnchanged ends a look: its number, u8 1 to validate it -> u8 1 if no key has changed.
	svcUnchanged
	// svcTouched wakes a blocked command: look number, and the key if the command's turn has come
	// among those that wait for its elements -> nothing.
	svcTouched
	// svcChunk transfers part of a large message; see chunks.go.
	svcChunk
)

// The flags of svcLend are one byte. Flags 2 and 4 require rules.LendsAtOnce.
//
//	1  keys are watched; the watch's number follows
//	2  lock now or refuse; the limit on the values' size follows
//	4  wait for at most briefWait
//
// The optional fields belong to fsm.Across: Client and Held from rules.LendsToClients on, and then
// WaitersBefore if it is non-zero.

// Request types of svcAsk.
const (
	askOurs     byte = iota // ID: is this node still driving the transaction?
	askWaits                // ID, shard: is the lock request queued, or its result being sent?
	askOpen                 // ID, shard, lock number: does the shard hold this lock?
	tellReplies             // ID, shard, replies: a write-back was applied; see replies.go
)

// serving holds the lock requests and watches of other nodes.
type serving struct {
	mu     sync.Mutex
	queues map[remoteLockID]*queued
	looks  map[lookID]heldLook
}

// watchOf returns the watch of a look, or nil if the look has been dropped.
func (s *serving) watchOf(id lookID) *fsm.Watch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.looks[id].watch
}

// remoteLockID identifies another node's lock request.
type remoteLockID struct {
	node string
	lockID
}

// Offer registers the RPC handlers and starts the background goroutine. It must be called before
// any other method.
func (l *Coordinator) Offer() {
	for svc, serve := range map[byte]func(context.Context, string, *reader) ([]byte, error){
		svcLend: l.serveLend, svcLent: l.serveLent, svcTakeBack: l.serveTakeBack, svcOutcome: l.serveOutcome, svcTicks: l.serveTicks,
		svcAsk: l.serveAsk, svcLook: l.serveLook, svcUnchanged: l.serveUnchanged, svcTouched: l.serveTouched, svcChunk: l.serveChunk,
	} {
		l.n.Mux().Handle(svc, func(ctx context.Context, from string, req []byte) ([]byte, error) {
			// Other messages may be too large for one RPC. open reassembles such a request from its
			// chunks, and seal splits such a response.
			if svc == svcChunk {
				return serve(ctx, from, &reader{wire.Reader{Rest: req}})
			}
			r, err := l.open(from, req)
			if err != nil {
				return nil, err
			}
			answer, err := serve(ctx, from, r)
			if err == nil {
				answer, err = l.seal(from, answer)
			}
			switch {
			case errors.Is(err, errMalformed):
				return nil, err
			case err != nil:
				return []byte{codeOf(err)}, nil
			}
			return answer, nil
		})
	}
	// Give each participating shard its own limit of concurrent write-backs, so that they keep up
	// with the commits however many participants a node leads.
	l.n.Mux().Classify(svcTakeBack, func(req []byte) (group byte) {
		if len(req) > 1 && req[0] == requestWhole {
			group = req[1]
		}
		return group
	})
	// See runLater for its owner and lifetime.
	l.n.Spawn(l.runLater)
}

// Lost cancels the lock requests, watches and chunked messages shared with a disconnected node.
func (l *Coordinator) Lost(node string) {
	l.failPendingLocks(node)
	l.lostLooks(node)
	l.chunked.Drop(node)
	s := &l.serving
	s.mu.Lock()
	var gone []heldLook
	for of, h := range s.looks {
		if of.node == node {
			gone = append(gone, h)
			delete(s.looks, of)
		}
	}
	for of, q := range s.queues {
		if of.node == node {
			q.cancel()
		}
	}
	s.mu.Unlock()
	for _, h := range gone {
		l.n.Spawn(func() { h.group.Unwatch(h.watch) }) // A script may hold that shard's lock.
	}
}

func (s *serving) enqueue(node string, of lockID, q *queued) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queues) >= maxQueued {
		return false
	}
	if s.queues == nil {
		s.queues = map[remoteLockID]*queued{}
	}
	s.queues[remoteLockID{node, of}] = q
	return true
}

func (s *serving) dequeue(node string, of lockID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.queues, remoteLockID{node, of})
}

func (s *serving) waiting(node string, of lockID) *queued {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[remoteLockID{node, of}]
}

// serveTakeBack implements svcTakeBack. An abort (number 0) also cancels the sender's request for
// the lock, if that is still queued.
func (l *Coordinator) serveTakeBack(_ context.Context, from string, r *reader) ([]byte, error) {
	group, id, number := r.group(), r.text(), r.Number()
	changed := r.values()
	relayed := len(r.Rest) > 0 && r.Rest[0] == passOn
	if relayed {
		r.Byte()
	}
	if err := r.end(); err != nil {
		return nil, err
	}
	if relayed {
		return nil, l.takeBack(group, id, number, changed)
	}
	if q := l.serving.waiting(from, lockID{id, group}); q != nil && number == 0 {
		q.cancel()
		<-q.ended // Otherwise the lock could be granted after its release.
	}
	g := l.n.Led(group)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	return nil, g.TakeBack(id, number, changed)
}

// takeBack sends a write-back to a participant's primary, which unlocks the keys. Number 0 unlocks
// them unchanged. See store.Participant.TakeBack.
func (l *Coordinator) takeBack(group uint32, id string, number uint64, changed []fsm.HeldKey) error {
	if g := l.n.Led(group); g != nil {
		return g.TakeBack(id, number, changed)
	}
	to := l.n.Leader(group)
	if to == nil {
		return store.ErrNotLeader
	}
	_, err := l.call(to, svcTakeBack, takeBackRequest(group, id, number, changed))
	return err
}

func takeBackRequest(group uint32, id string, number uint64, changed []fsm.HeldKey) []byte {
	return appendValues(appendNumber(wire.AppendBytes(appendGroup(nil, group), id), number), changed)
}

// passOn follows a request of svcTakeBack that the receiver should send to the shard's primary. A
// coordinating shard that cannot reach that primary uses the client's node as a relay, because that
// has reached both shards.
const passOn byte = 1

// outcome asks the coordinating shard for a participant's pending write-back. This aborts the
// transaction if it has not run yet. See store.Participant.Outcome.
func (l *Coordinator) outcome(tx fsm.Across, lender uint32) (number uint64, changed []fsm.HeldKey, err error) {
	if g := l.n.Led(tx.Home); g != nil {
		return g.Outcome(tx, lender)
	}
	to := l.n.Leader(tx.Home)
	if to == nil {
		return 0, nil, store.ErrNotLeader
	}
	r, err := l.call(to, svcOutcome, appendGroup(appendTx(nil, tx), lender))
	if err != nil {
		return 0, nil, err
	}
	number, changed = r.Number(), r.values()
	return number, changed, r.end()
}

func (l *Coordinator) serveOutcome(_ context.Context, _ string, r *reader) ([]byte, error) {
	tx, lender := r.tx(), r.group()
	if err := r.end(); err != nil {
		return nil, err
	}
	g := l.n.Led(tx.Home)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	number, changed, err := g.Outcome(tx, lender)
	if err != nil {
		return nil, err
	}
	return appendValues(appendNumber(nil, number), changed), nil
}

// question sends a yes-or-no request of svcAsk.
func (l *Coordinator) question(to *slots.Node, what byte, about []byte) (bool, error) {
	r, err := l.call(to, svcAsk, append([]byte{what}, about...))
	if err != nil {
		return false, err
	}
	return r.Byte() == 1, r.end()
}

func (l *Coordinator) serveAsk(_ context.Context, from string, r *reader) ([]byte, error) {
	what, id := r.Byte(), r.text()
	switch what {
	case askOurs:
		return []byte{byteOf(l.isOurs(id))}, r.end()
	case tellReplies:
		shard := r.group()
		l.deliverCompletion(id, completion{shard, bytes.Clone(r.Rest)})
		return nil, nil
	case askWaits:
		return []byte{byteOf(l.serving.waiting(from, lockID{id, r.group()}) != nil)}, r.end()
	case askOpen:
		group, number := r.group(), r.Number()
		if err := r.end(); err != nil {
			return nil, err
		}
		g := l.n.Led(group)
		if g == nil {
			return nil, store.ErrNotLeader
		}
		open, err := isOpen(g, id, number)
		return []byte{byteOf(open)}, err
	}
	return nil, errMalformed
}

// isOpen reports whether a shard still holds a lock, which means that it has not applied the
// write-back. A majority confirms a positive answer.
func (l *Coordinator) isOpen(group uint32, id string, number uint64) (bool, error) {
	if g := l.n.Led(group); g != nil {
		return isOpen(g, id, number)
	}
	to := l.n.Leader(group)
	if to == nil {
		return false, store.ErrNotLeader
	}
	return l.question(to, askOpen, appendNumber(appendGroup(wire.AppendBytes(nil, id), group), number))
}

func isOpen(g Group, id string, number uint64) (bool, error) {
	for _, o := range g.Loans() {
		if o.Tx.ID == id && o.Number == number {
			_, err := g.Ticks() // This confirms that the replica was still the primary.
			return err == nil, err
		}
	}
	return false, nil
}
