package transport

import (
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/resp"
)

// replyBuffer provides a session's reply buffer when that exceeds keepOutput. The buffer comes from
// a pool and returns to it after each write, so large replies cause no garbage, and idle sessions
// hold no large buffers.
type replyBuffer struct {
	last     int // the size of the last write that needed a large buffer, in bytes
	expected int // the larger of the last two, because a pipeline ends with a short write

	meter     *budget.Meter // see reply_budget.go
	lastBatch int           // the size of the last batch's replies
}

// smallReplies is the size up to which replies never take a buffer from the pool.
const smallReplies = 1 << 10

// grow implements resp.Writer.Enlarge. It skips the sizes that the last writes have outgrown. The old
// buffer is not reused, because the running command may still refer to it.
func (r *replyBuffer) grow(buf []byte, need int) []byte {
	if need <= keepOutput() && (r.expected <= keepOutput() || need <= smallReplies) {
		return buf
	}
	// A batch of reads stops once its replies exceed largeData. Allocating more in advance would
	// bypass the budget for large replies (large_replies.go).
	size := max(need, min(max(r.expected+bulkOverhead, 2*len(buf)), largeData()+1))
	if !r.meter.Cover(size, budget.Repeatable) {
		return buf
	}
	return append(scratch.Get(size), buf...)
}

// covers reports whether the replies in out fit into the budget, and charges them if so.
func (r *replyBuffer) covers(out *resp.Writer, policy budget.Policy) bool {
	return len(out.Buf) <= keepOutput() || r.meter.Cover(len(out.Buf)-keepOutput(), policy)
}

// hold replaces the session's charges with the size of its buffer.
func (r *replyBuffer) hold(size int) {
	if size <= keepOutput() {
		size = 0
	}
	r.meter.Hold(size)
}

// recycle empties out, whose replies must have been written or abandoned, and returns a large buffer
// to the pool.
func (r *replyBuffer) recycle(out *resp.Writer) {
	if cap(out.Buf) > keepOutput() {
		scratch.Put(out.Buf)
		r.last, r.expected = len(out.Buf), max(r.last, len(out.Buf))
		out.Buf = nil
	}
	out.Buf = out.Buf[:0]
	r.hold(0)
}
