package forward

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What a client of another node may take from the leader is bounded as for its own clients. Units that only read are cut
// and measured as the session wants it (fsm.Unit's Room and Measure), so that the session's node has found memory
// for large replies before they are made. A reply that is too long for a frame travels in pieces: the leader keeps it until
// the last was fetched, its node is gone, or nobody has asked for a while.

// maxForwarded limits the batches under way from one node to another. Package peer runs at most 512
// calls of one service at a time.
const maxForwarded = 384

// maxRenewals is a separate limit for lease renewals, which must not wait behind delayed writers.
const maxRenewals = 64

// extraReads is how many reads may exceed maxForwarded. The writers that fill it may be paused until
// the transaction of such a read ends.
const extraReads = 16

// keepRest leaves only the first piece of long replies in an answer. They count against the node's
// budget until it has fetched the rest.
func (s *serving) keepRest(node string, a *answer, b *budget.Budget) (err error) {
	piece := knob.ReplyPiece.Of(shardrpc.PieceBytes)
	if len(a.replies) <= piece {
		return nil
	}
	meter := b.NewMeter(budget.Granted)
	meter.Hold(cap(a.replies))
	if a.number, err = s.large.Keep(node, a.replies, meter.Close); err != nil {
		meter.Close()
		return err
	}
	a.rest, a.replies = uint64(len(a.replies)-piece), a.replies[:piece]
	return nil
}

func (f *Group) serveRest(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 16 {
		return nil, fsm.ErrForward
	}
	return f.serving.large.Piece(from, binary.BigEndian.Uint64(req), binary.BigEndian.Uint64(req[8:]), knob.ReplyPiece.Of(shardrpc.PieceBytes))
}

// fetchRest returns all of an answer's replies, of which it has the first piece.
func (f *Group) fetchRest(to *slots.Node, a answer) ([]byte, error) {
	size := int64(len(a.replies)) + int64(min(a.rest, shardrpc.MaxBytes))
	request := func(offset uint64) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.number), offset)
	}
	end := uint64(len(a.replies)) + a.rest
	if !headroom.Take(size) {
		f.send(to, SvcRest, request(end-1), time.Second, func([]byte, error) {}) // The last byte releases them.
		return nil, store.ErrNoMemory
	}
	defer headroom.Give(size)
	return shardrpc.Fetch(a.replies, end, func(offset uint64) ([]byte, error) {
		ctx, cancel := shardrpc.PieceContext(f.fw.n.Mux(), to.ID)
		defer cancel()
		return f.call(ctx, to, SvcRest, request(offset))
	})
}

// enter waits for its turn to have another node run a unit: more than so many at a time would be refused there. What may
// end a script that keeps the others waiting goes first. The caller calls leave when the unit has been answered.
func (f *Group) enter(u *fsm.Unit) (leave func()) {
	// Transactions with keys of other groups wait for others that may be among those that wait here. And the batches
	// that have the places may be waiting for the end of a pause.
	if len(u.Ops) == 1 && u.Ops[0].Cmd != nil && u.Ops[0].Cmd.Aside != nil || u.Borrowed() != nil || u.Held != 0 {
		return func() {}
	}
	places := f.fw.places
	if u.OnlyRenews() {
		places = f.fw.renewals
	}
	select {
	case places <- struct{}{}:
		return func() { <-places }
	default:
	}
	var extra chan struct{}
	if !u.Writes() {
		extra = f.fw.reads
	}
	select {
	case places <- struct{}{}:
	case extra <- struct{}{}:
		return func() { <-extra }
	}
	return func() { <-places }
}

// WorthTrying has sessions send scripts apart from writes: see fsm.Op.Try. Only the leader knows which of them write, and
// decides when it gets them.
func (f *Group) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	g := f.Here()
	return g == nil || g.WorthTrying(cmd, args)
}
