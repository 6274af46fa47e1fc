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

// The services between nodes: what a coordinator asks the leaders of groups, and these each other. They are used from rules.LendsKeys on.
// All numbers from 210 to 219 belong to this package. wire.go has the forms.
const (
	svcLend      byte = iota + 210 // group, transaction, flags, keys, client and hold -> u8 lentNow and the loan, lentLater, or lentLarge, bytes and the number of the largest key
	svcLent                        // to the coordinator: ID, group, error, loan -> nothing
	svcTakeBack                    // group, ID, loan's number, values that have changed -> nothing
	svcOutcome                     // transaction, lender -> loan's number, values that have changed
	svcTicks                       // group -> ticks
	svcAsk                         // u8 question, and what it is about -> u8
	svcLook                        // number of the look, u8 1 if the coordinator wants to hear of changes, group, keys, with looksInPlace the place -> u8 1 and values, or 0
	svcUnchanged                   // number of a look, which ends, u8 1 if it is to be checked -> u8 1 if nothing has changed
	svcTouched                     // to the coordinator: number of the look, and the key if it is the turn of its place -> nothing
	svcChunk                       // see chunks.go.go
)

// Flags of svcLend, a byte: 1 if keys are watched, then the watch's number; 2 if the group is to lend the keys now or not at all, then how many bytes their
// values may take; 4 if it may keep the transaction waiting for a moment (both from rules.LendsAtOnce on). Client and hold are there from rules.LendsToClients on.

// Questions of svcAsk.
const (
	askOurs     byte = iota // ID: does this node coordinate the transaction?
	askWaits                // ID, group: does it wait for its turn here, or is the loan on its way?
	askOpen                 // ID, group, number: has the group this loan?
	tellReplies             // ID, group, replies: see replies.go
)

// serving is what this node holds for transactions of others.
type serving struct {
	mu     sync.Mutex
	queues map[foreign]*queued
	looks  map[lookOf]heldLook
}

// foreign names a transaction of another node that wants keys.
type foreign struct {
	node string
	borrowing
}

// Offer registers what other nodes ask this one. Nothing else may be called before.
func (l *Coordinator) Offer() {
	for svc, serve := range map[byte]func(context.Context, string, *reader) ([]byte, error){
		svcLend: l.serveLend, svcLent: l.serveLent, svcTakeBack: l.serveTakeBack, svcOutcome: l.serveOutcome, svcTicks: l.serveTicks,
		svcAsk: l.serveAsk, svcLook: l.serveLook, svcUnchanged: l.serveUnchanged, svcTouched: l.serveTouched, svcChunk: l.serveChunk,
	} {
		l.n.Mux().Handle(svc, func(ctx context.Context, from string, req []byte) ([]byte, error) {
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
	// Write-backs must keep up with the commits, however many participants a node leads.
	l.n.Mux().Classify(svcTakeBack, func(req []byte) (group byte) {
		if len(req) > 1 && req[0] == requestWhole {
			group = req[1]
		}
		return group
	})
	// See there.
	l.n.Spawn(l.runLater)
}

// Lost ends what was going on with a node to which there is no connection any more.
func (l *Coordinator) Lost(node string) {
	l.lostLender(node)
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

func (s *serving) enqueue(node string, of borrowing, q *queued) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queues) >= maxQueued {
		return false
	}
	if s.queues == nil {
		s.queues = map[foreign]*queued{}
	}
	s.queues[foreign{node, of}] = q
	return true
}

func (s *serving) dequeue(node string, of borrowing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.queues, foreign{node, of})
}

func (s *serving) waiting(node string, of borrowing) *queued {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[foreign{node, of}]
}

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
	if q := l.serving.waiting(from, borrowing{id, group}); q != nil && number == 0 {
		q.cancel()
		<-q.ended // else the keys might be lent after they were taken back
	}
	g := l.n.Led(group)
	if g == nil {
		return nil, store.ErrNotLeader
	}
	return nil, g.TakeBack(id, number, changed)
}

// takeBack has a group take back what it has lent to a transaction: see store.Group.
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

// passOn follows a request of svcTakeBack that the receiver should send to the shard's primary.
const passOn byte = 1

// outcome returns what home says of a transaction: see store.Group.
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

// question asks another node something that it answers with yes or no.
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
		l.hear(id, completion{shard, bytes.Clone(r.Rest)})
		return nil, nil
	case askWaits:
		return []byte{byteOf(l.serving.waiting(from, borrowing{id, r.group()}) != nil)}, r.end()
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

// isOpen reports whether it is confirmed that a group has a loan.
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
			_, err := g.Ticks() // which proves that this replica led when it was asked
			return err == nil, err
		}
	}
	return false, nil
}
