package transport

import (
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
)

// largeReplies makes a session's large replies wait for the memory budget, and accounts for those
// that the client has not read yet. Each session reserves its part (share) of that common budget,
// so that many concurrent reads of large values cannot exhaust the node's memory.
type largeReplies struct {
	charged int64 // current size of the share
	replies share
}

// Replies above largeData need a share of the budget, but their size is known only when the
// commands run. Unless the session's recent replies predict it, reads are therefore measured first:
// strings are counted instead of copied. The reads run again once memory is available, and the
// client never sees the first result.
//
// A write cannot be repeated, and neither can reads in the same batch. Their replies are charged
// regardless of the limit, and other sessions wait. That is why sessions whose replies may be large
// do not mix reads and writes.

// claimRoom takes a share for a read-only batch whose replies are expected to be large, or else
// asks for them to be measured. It does neither for a batch that cannot be repeated, or whose
// replies are discarded.
func (lr *largeReplies) claimRoom(b *batch, out *resp.Writer) {
	b.unit.Measure = 0
	switch {
	case b.unit.Waiter != nil || b.logged || b.triedScripts || out.Discard:
	case b.perOp <= largeData() || lr.charged > 0:
		b.unit.Measure = largeData()
	case lr.replies.take(int64(b.perOp), true):
		lr.charged = int64(b.perOp)
	}
}

// awaitRoom takes a share for the batch's replies, which begin at offset mark in out. That includes
// the bytes that were only measured (u.Missing). It returns true if the batch must run again: its
// replies were incomplete, or they were dropped so that the session could wait without their
// memory.
func (lr *largeReplies) awaitRoom(u *fsm.Unit, out *resp.Writer, buffer *replyBuffer, mark int) (again bool) {
	n := int64(len(out.Buf) - mark + u.Missing)
	measured := u.Missing > 0
	u.MarkReported()
	u.Measure = 0
	if measured { // The next run writes all replies again.
		out.Buf, out.Errors = out.Buf[:mark], 0
	}
	if n <= lr.charged || out.Discard {
		return measured
	}
	rerun := measured || lr.charged == 0 && u.Index == 0 && u.Waiter == nil && !u.Writes()
	if !lr.replies.take(n-lr.charged, false) {
		// Wait only while holding nothing, or two sessions could deadlock.
		if lr.charged == 0 && rerun {
			out.Buf = append(make([]byte, 0, mark), out.Buf[:mark]...)
			out.Errors = 0
			buffer.hold(0)
			if lr.replies.take(n, true) {
				lr.charged = n
			}
			measured = true
		}
		lr.charge(n)
	} else {
		lr.charged = n
	}
	if measured {
		// Allocate once, because a growing buffer needs twice the memory. If there is not enough,
		// the writer reports that itself.
		if headroom.Fits(n) {
			out.Buf = slices.Grow(out.Buf, int(n)+int(n)/64)
		}
	}
	return measured
}

// charge sets the share to n bytes, regardless of the limit.
func (lr *largeReplies) charge(n int64) {
	switch {
	case n > lr.charged:
		lr.replies.Force(n - lr.charged)
	case n < lr.charged:
		lr.replies.Give(lr.charged - n)
	}
	lr.charged = n
}
