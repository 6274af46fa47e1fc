package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What a client of another node may take from the leader is bounded as for its own clients. Units that only read are cut
// and measured as the session wants it (fsm.Unit's Room and Measure), so that the session's node has found memory
// for large replies before they are made. A reply that is too long for a frame travels in pieces: the leader keeps it until
// the last was fetched, its node is gone, or nobody has asked for a while.

const (
	replyPiece   = 16 << 20 // bytes of replies in one frame: heartbeats share the connection
	maxKept      = 1 << 30  // bytes of replies that wait to be fetched
	keepFor      = 30 * time.Second
	maxForwarded = 384 // units under way from one node to another: peer runs at most 512 calls at a time
)

// largeReplies are those that other nodes are fetching.
type largeReplies struct {
	mu   sync.Mutex
	next uint64
	kept map[foreign]keptReplies
	size int
}

// keptReplies count against their node's budget until they are fetched.
type keptReplies struct {
	bytes []byte
	meter *budget.Meter
}

// keepRest leaves a piece of an answer's replies in it and keeps all of them for the node that asked, if they are long.
func (s *serving) keepRest(node string, a *answer, b *budget.Budget) error {
	piece := knob.ReplyPiece.Of(replyPiece)
	if len(a.replies) <= piece {
		return nil
	}
	l := &s.large
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.size > 0 && l.size+len(a.replies) > maxKept {
		return store.ErrOverloaded
	}
	if l.kept == nil {
		l.kept = map[foreign]keptReplies{}
	}
	l.next++
	of := foreign{node, l.next}
	l.kept[of] = keptReplies{a.replies, b.NewMeter(budget.Granted)}
	l.kept[of].meter.Hold(cap(a.replies))
	l.size += len(a.replies)
	a.number, a.rest, a.replies = l.next, uint64(len(a.replies)-piece), a.replies[:piece]
	time.AfterFunc(keepFor, func() { l.forget(of) })
	return nil
}

func (l *largeReplies) forget(of foreign) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetLocked(of)
}

func (l *largeReplies) forgetLocked(of foreign) {
	if k, ok := l.kept[of]; ok {
		l.size -= len(k.bytes)
		k.meter.Close()
		delete(l.kept, of)
	}
}

// drop forgets what a node was fetching.
func (l *largeReplies) drop(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for of := range l.kept {
		if of.node == node {
			l.forgetLocked(of)
		}
	}
}

func (f *Group) serveRest(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 16 {
		return nil, fsm.ErrForward
	}
	l := &f.serving.large
	of, offset := foreign{from, binary.BigEndian.Uint64(req)}, binary.BigEndian.Uint64(req[8:])
	l.mu.Lock()
	b := l.kept[of].bytes
	l.mu.Unlock()
	if offset >= uint64(len(b)) {
		return nil, errors.New("this reply is no longer available")
	}
	piece := knob.ReplyPiece.Of(replyPiece)
	if b = b[offset:]; len(b) <= piece {
		l.forget(of)
		return b, nil
	}
	return b[:piece], nil
}

// fetchRest returns all of an answer's replies, of which it has the first piece.
func (f *Group) fetchRest(to *slots.Node, a answer) ([]byte, error) {
	size := int64(len(a.replies)) + int64(min(a.rest, maxKept))
	request := func(offset uint64) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.number), offset)
	}
	end := uint64(len(a.replies)) + a.rest
	if !headroom.Take(size) {
		f.send(to, SvcRest, request(end-1), time.Second, func([]byte, error) {}) // The last byte releases them.
		return nil, store.ErrNoMemory
	}
	defer headroom.Give(size)
	all := append(make([]byte, 0, size), a.replies...)
	for uint64(len(all)) < end {
		ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
		b, err := f.call(ctx, to, SvcRest, request(uint64(len(all))))
		cancel()
		if err != nil || len(b) == 0 {
			return nil, store.ErrUncertain // a read is sent again
		}
		all = append(all, b...)
	}
	return all, nil
}

// enter waits for its turn to have another node run a unit: more than so many at a time would be refused there. What may
// end a script that keeps the others waiting goes first. The caller calls leave when the unit has been answered.
func (f *Group) enter(u *fsm.Unit) (leave func()) {
	// Transactions with keys of other groups wait for others that may be among those that wait here. And the batches
	// that have the places may be waiting for the end of a pause.
	if len(u.Ops) == 1 && u.Ops[0].Cmd != nil && u.Ops[0].Cmd.Aside != nil || u.Borrowed() != nil || u.Held != 0 {
		return func() {}
	}
	f.fw.places <- struct{}{}
	return func() { <-f.fw.places }
}

// WorthTrying has sessions send scripts apart from writes: see fsm.Op.Try. Only the leader knows which of them write, and
// decides when it gets them.
func (f *Group) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	g := f.Here()
	return g == nil || g.WorthTrying(cmd, args)
}
