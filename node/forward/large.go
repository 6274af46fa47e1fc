package forward

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file limits the number of forwarded batches in flight, and transfers large replies.
//
// The primary bounds replies to forwarded batches as it does for its own clients. At the session's
// request, it stops a read-only batch after a number of reply bytes (fsm.Unit.Room), or only
// reports the size of a large reply (fsm.Unit.Measure). The session's node can thus reserve memory
// before that reply is built. A reply that exceeds one frame is fetched in chunks. The primary
// keeps it until the last chunk is fetched, the node disconnects, or it times out.

// maxForwarded limits the batches that this node has in flight to all other nodes together. Package
// peer runs at most 512 calls of one service at a time on each connection.
const maxForwarded = 384

// maxRenewals is a separate limit for lease renewals, which must not wait behind delayed writers.
const maxRenewals = 64

// extraReads is how many reads may exceed maxForwarded. A transaction can pause writers while it
// reads. If those writers filled the limit, its reads would wait for them, and they for its end.
const extraReads = 16

// forwardedBytes limits the total size of the large writes that this node has in flight. Each may
// be too small for a reservation, but is copied several times on every node.
func forwardedBytes() int64 { return headroom.Working() / 24 }

// reserveCopies waits for a large batch's turn, reserves the memory for its encoding, and checks that
// the primary can decode it. After success, the caller must call release.
func (f *Group) reserveCopies(to *slots.Node, u *fsm.Unit) (release func(), err error) {
	const smallBatch = 16 << 10
	size := int64(u.ForwardSize())
	// A batch under the lock on all keys is not refused, because its other parts may have run.
	if size < smallBatch || u.Held != 0 {
		return func() {}, nil
	}
	turn, queued := budget.Share{Budget: f.fw.writeBytes}, int64(0)
	// Reads and cross-shard transactions do not queue, because queued writes may be waiting for them.
	if u.Writes() && u.Borrowed() == nil {
		if queued = size; !turn.Await(size, func() bool { err = f.obsolete(to, u); return err != nil }) {
			return nil, err
		}
	}
	copied := size
	if f.id != First {
		copied += size // Group.address copies the request to prepend the shard ID.
	}
	if copied < headroom.Asking {
		copied = 0
	} else if !headroom.TakeFor(copied, slices.ContainsFunc(u.Ops, addsData)) {
		turn.Give(queued)
		return nil, store.ErrNoMemory
	}
	release = func() {
		headroom.Give(copied)
		turn.Give(queued)
	}
	if err := f.awaitPrimaryMemory(to, u, size); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func addsData(op fsm.Op) bool { return op.Growth() > 0 }

// awaitPrimaryMemory waits briefly until the primary can decode a batch of that encoded size. It
// leaves nothing reserved there, because the primary then makes its own reservation.
func (f *Group) awaitPrimaryMemory(to *slots.Node, u *fsm.Unit, size int64) error {
	for i := range u.Ops {
		size += u.Ops[i].StoredBytes() // This bounds the decoded arguments.
	}
	if f.fw.opt.ReserveAt == nil || headroom.Negligible(size) {
		return nil
	}
	release, ok := f.fw.opt.ReserveAt([]string{to.ID}, f.id, size)
	if !ok {
		return store.ErrNoMemory
	}
	release()
	return f.obsolete(to, u)
}

// obsolete returns an error if a batch that has waited should no longer be sent to the node, because
// its client has left or the primary has changed.
func (f *Group) obsolete(to *slots.Node, u *fsm.Unit) error {
	if u.Abandoned != nil && u.Abandoned() {
		return store.ErrAbandoned
	}
	if now := f.Leader(); now == nil || now.ID != to.ID {
		return store.ErrNotLeader
	}
	return nil
}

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

// serveRest implements SvcRest. It returns the chunk at an offset of the replies that keepRest has
// kept.
func (f *Group) serveRest(_ context.Context, from string, req []byte) ([]byte, error) {
	if len(req) != 16 {
		return nil, fsm.ErrForward
	}
	return f.serving.large.Piece(from, binary.BigEndian.Uint64(req), binary.BigEndian.Uint64(req[8:]), knob.ReplyPiece.Of(shardrpc.PieceBytes))
}

// fetchRest fetches the remaining chunks of an answer's replies, and returns the complete replies.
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

// enter waits until another batch may be forwarded, because the receiver refuses too many
// concurrent calls. The caller must call leave once the batch's call has ended.
func (f *Group) enter(u *fsm.Unit) (leave func(), waited bool) {
	// These bypass the limit, because the batches that fill it may be waiting for them: commands
	// such as SCRIPT KILL, cross-shard transactions, and batches under the lock on all keys.
	if len(u.Ops) == 1 && u.Ops[0].Cmd != nil && u.Ops[0].Cmd.Aside != nil || u.Borrowed() != nil || u.Held != 0 {
		return func() {}, false
	}
	semaphore := f.fw.inFlight
	if u.OnlyRenews() {
		semaphore = f.fw.renewals
	}
	select {
	case semaphore <- struct{}{}:
		return func() { <-semaphore }, false
	default:
	}
	var extra chan struct{}
	if !u.Writes() {
		extra = f.fw.reads
	}
	select {
	case semaphore <- struct{}{}:
	case extra <- struct{}{}:
		return func() { <-extra }, true
	}
	return func() { <-semaphore }, true
}

// WorthTrying reports whether a session should send a script separately from writes, so that it can
// be tried as a read (see fsm.Op.Try). If it does not write, it then needs no log entry. Only the
// primary knows which scripts write, so other nodes return true and leave the decision to it.
func (f *Group) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	g := f.Here()
	return g == nil || g.WorthTrying(cmd, args)
}
