package transport

import (
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/resp"
)

// largeReplies has replies that need much memory wait for room, and accounts for what clients haven't read yet.
type largeReplies struct {
	charged int64        // what it has
	moved   atomic.Int64 // when the client took the last piece of a large one
	replies share        // of the memory for large replies
}

// Replies above largeData need a share of the memory for all of them. How large they are shows only when the
// commands run. So reads are measured first, unless the session's last replies show it: strings are counted and not
// copied. When there is room the reads run again, and nobody has seen how they ended before.
//
// A write has happened when its reply is there, and what is read in the same unit can't be read again. It is counted, and
// others wait for it. Sessions whose replies may be large therefore don't mix reads and writes.

// writePiece is how much of a large reply is written at a time, to see whether the client reads it.
const writePiece = 256 << 10

// claimRoom gets a share for a unit that only reads if its replies will be large, or has them measured.
func (lr *largeReplies) claimRoom(b *batch, out *resp.Writer) {
	b.unit.Measure, b.unit.Missing = 0, 0
	switch {
	case b.unit.Waiter != nil || b.logged || b.triedScripts || out.Discard:
	case b.perOp <= largeData || lr.charged > 0:
		b.unit.Measure = largeData
	case lr.replies.take(int64(b.perOp), true):
		lr.charged = int64(b.perOp)
	}
}

// awaitRoom gets a share for the replies behind mark, and for those that were only measured. It returns true if the unit
// has to run again.
func (lr *largeReplies) awaitRoom(u *fsm.Unit, out *resp.Writer, mark int) (again bool) {
	n := int64(len(out.Buf) - mark + u.Missing)
	measured := u.Missing > 0
	u.Measure = 0
	if n <= lr.charged || out.Discard {
		return measured
	}
	rerun := measured || lr.charged == 0 && u.Index == 0 && u.Waiter == nil && !u.Writes()
	if !lr.replies.take(n-lr.charged, false) {
		// Who waits holds nothing, or two could wait for each other.
		if lr.charged == 0 && rerun {
			out.Buf = append(make([]byte, 0, mark), out.Buf[:mark]...)
			out.Errors = 0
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
		out.Buf, out.Errors = out.Buf[:mark], 0
		if headroom.Fits(n) { // in one piece: a buffer that grows needs twice as much. If there is none it says so itself
			out.Buf = slices.Grow(out.Buf, int(n)+int(n)/64)
		}
	}
	return measured
}

// charge has the session's share be n bytes, however much others have.
func (lr *largeReplies) charge(n int64) {
	switch {
	case n > lr.charged:
		lr.replies.force(n - lr.charged)
	case n < lr.charged:
		lr.replies.give(lr.charged - n)
	}
	lr.charged = n
}

// writeLarge writes a large reply in pieces. A client that reads slowly isn't one that doesn't read.
func (lr *largeReplies) writeLarge(conn io.Writer, b []byte, pending *atomic.Int64) error {
	lr.replies.await()
	defer lr.replies.rested()
	for len(b) > 0 {
		n, err := conn.Write(b[:min(len(b), writePiece)])
		if err != nil {
			return err
		}
		b = b[n:]
		pending.Store(int64(len(b)))
		lr.replies.progress(n)
		lr.moved.Store(time.Now().UnixNano())
		runtime.Gosched() // others may have waited meanwhile: see package nonblock
	}
	return nil
}
