package transport

import (
	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/resp"
)

// replyBuffer provides a session's reply buffer when that exceeds keepOutput. The buffer comes from
// a pool and returns to it after the round, so large replies cause no garbage, and idle sessions
// hold no large buffers.
type replyBuffer struct {
	peak     int // the largest write of the current round, in bytes
	expected int // the same for the last round that needed a large buffer
}

// smallReplies is the size up to which replies never take a buffer from the pool.
const smallReplies = 1 << 10

// grow implements resp.Writer.Enlarge. It skips the sizes that the last round has outgrown. The old
// buffer is not reused, because the running command may still refer to it.
func (r *replyBuffer) grow(buf []byte, need int) []byte {
	if need <= keepOutput && (r.expected <= keepOutput || need <= smallReplies) {
		return buf
	}
	// A batch of reads stops just beyond largeData. Allocating more in advance would bypass the
	// budget.
	ahead := min(max(r.expected+bulkOverhead, 2*len(buf)), largeData+1)
	return append(scratch.Get(max(need, ahead)), buf...)
}

// recycle returns a large buffer to the pool. Its replies must have been written or abandoned.
func (r *replyBuffer) recycle(out *resp.Writer) {
	if cap(out.Buf) > keepOutput {
		scratch.Put(out.Buf)
		out.Buf, r.expected = nil, r.peak
	}
	r.peak = 0
}
