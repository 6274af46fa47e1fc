package transport

import (
	"fmt"
	"sync/atomic"

	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/resp"
)

// replyBuffer provides a session's reply buffer when that exceeds keepOutput. The buffer comes from
// a pool and returns to it after each write, so large replies cause no garbage, and idle sessions
// hold no large buffers.
//
// These buffers are allocated under a shard's lock, where a session cannot wait for a budget. If all
// of them together would exceed Limits.ReplyBuffers, the client is therefore closed. To keep that
// rare, the janitor closes clients that do not read once they hold half of the limit.
type replyBuffer struct {
	expected int // the size of the last write that needed a large buffer, in bytes

	held  atomic.Int64  // the bytes that were requested from the pool
	total *atomic.Int64 // the sum of held over all sessions
}

// smallReplies is the size up to which replies never take a buffer from the pool.
const smallReplies = 1 << 10

// growReplies implements resp.Writer.Enlarge. It skips the sizes that the last write has outgrown.
// The old buffer is not reused, because the running command may still refer to it.
func (s *Session) growReplies(buf []byte, need int) []byte {
	r := &s.buffer
	if need <= keepOutput && (r.expected <= keepOutput || need <= smallReplies) {
		return buf
	}
	// A batch of reads stops just beyond largeData. Allocating more in advance would bypass the
	// budget.
	size := max(need, min(max(r.expected+bulkOverhead, 2*len(buf)), largeData+1))
	before, limit := r.held.Load(), s.srv.opts.Limits.ReplyBuffers.Load()
	if r.hold(int64(size)) <= limit || limit == 0 {
		return append(scratch.Get(size), buf...)
	}
	r.hold(before)
	if need > keepOutput {
		s.out.Full = true
		if !s.killed.Load() {
			s.evict(overOutput, replyBuffersExhausted(limit))
		}
	}
	return buf
}

// replyBuffersExhausted returns the reason for closing a client because of Limits.ReplyBuffers.
func replyBuffersExhausted(limit int64) string {
	return fmt.Sprintf("the node's budget for reply buffers (%d bytes) is running out", limit)
}

// hold records that the session's buffer has n bytes, and returns the sum over all sessions.
func (r *replyBuffer) hold(n int64) int64 { return r.total.Add(n - r.held.Swap(n)) }

// recycle empties out, whose replies must have been written or abandoned, and returns a large buffer
// to the pool.
func (r *replyBuffer) recycle(out *resp.Writer) {
	if cap(out.Buf) > keepOutput {
		scratch.Put(out.Buf)
		out.Buf, r.expected = nil, len(out.Buf)
	}
	out.Buf = out.Buf[:0]
	if r.held.Load() > 0 {
		r.hold(0)
	}
}
