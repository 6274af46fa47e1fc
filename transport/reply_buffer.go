package transport

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/resp"
)

// replyBuffer provides a session's reply buffer when that exceeds keepOutput. The buffer comes from
// a pool and returns to it after each write, so large replies cause no garbage, and idle sessions
// hold no large buffers.
type replyBuffer struct {
	last     int // the size of the last write that needed a large buffer, in bytes
	expected int // the larger of the last two, because a pipeline ends with a short write

	budget     *replyBudget
	held       atomic.Int64 // the bytes of the buffer that count against the budget
	reserved   atomic.Int64 // the estimate for the running batch
	reservedAt atomic.Int64 // when that was reserved, in Unix ns, or 0
}

// smallReplies is the size up to which replies never take a buffer from the pool.
const smallReplies = 1 << 10

// grow implements resp.Writer.Enlarge. It skips the sizes that the last writes have outgrown. The old
// buffer is not reused, because the running command may still refer to it.
func (r *replyBuffer) grow(buf []byte, need int) []byte {
	if need <= keepOutput && (r.expected <= keepOutput || need <= smallReplies) {
		return buf
	}
	// A batch of reads stops just beyond largeData. Allocating more in advance would bypass the
	// budget.
	size := max(need, min(max(r.expected+bulkOverhead, 2*len(buf)), largeData+1))
	r.hold(size)
	return append(scratch.Get(size), buf...)
}

// hold records the size of the session's buffer. It counts for at most a quarter of the budget, so
// that one very large reply does not stop all other clients.
func (r *replyBuffer) hold(size int) {
	var n int64
	if size > keepOutput {
		n = min(int64(size), r.budget.limit.Load()/4)
	}
	if n != r.held.Load() {
		r.budget.held.Add(n - r.held.Swap(n))
		r.budget.needed.Store(true)
	}
}

// recycle empties out, whose replies must have been written or abandoned, and returns a large buffer
// to the pool.
func (r *replyBuffer) recycle(out *resp.Writer) {
	if cap(out.Buf) > keepOutput {
		scratch.Put(out.Buf)
		r.last, r.expected = len(out.Buf), max(r.last, len(out.Buf))
		out.Buf = nil
	}
	out.Buf = out.Buf[:0]
	r.hold(0)
}
