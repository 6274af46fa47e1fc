package transport

import (
	"fmt"
	"net"
	"sync/atomic"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/monotonic"
)

// Chunks start small, because most blocked clients send nothing.
const (
	firstInputChunk = 128
	maxInputChunk   = 64 << 10
)

// inputQueue holds what a client sends while its session cannot run commands, because a command or
// the output is blocked. It is separate from the input buffer, into which the arguments of running
// commands point, and consists of chunks so that it never has to be copied. Only its atomic fields
// are safe for concurrent use.
type inputQueue struct {
	chunks [][]byte
	start  int // The consumed bytes of chunks[0].
	size   int // The bytes that have not been consumed.

	held  atomic.Int64  // The capacity of all chunks.
	grown atomic.Int64  // When the last chunk was added, in monotonic ns.
	total *atomic.Int64 // The sum of held over all sessions.
}

// full reports whether more input needs another chunk.
func (q *inputQueue) full() bool {
	last := len(q.chunks) - 1
	return last < 0 || len(q.chunks[last]) == cap(q.chunks[last])
}

// grow adds a chunk of at most limit bytes, and returns its size.
func (q *inputQueue) grow(limit int64) int64 {
	n := min(max(q.held.Load(), firstInputChunk), knob.InputChunk.Of64(maxInputChunk), limit)
	q.chunks = append(q.chunks, make([]byte, 0, n))
	q.held.Add(n)
	q.total.Add(n)
	q.grown.Store(monotonic.Now())
	return n
}

// receive waits for input and appends it. The queue must not be full.
func (q *inputQueue) receive(conn net.Conn) (int, error) {
	last := &q.chunks[len(q.chunks)-1]
	n, err := conn.Read((*last)[len(*last):cap(*last)])
	*last = (*last)[:len(*last)+n]
	q.size += n
	return n, err
}

// take moves the oldest input to dst, and returns its length.
func (q *inputQueue) take(dst []byte) (n int) {
	for len(q.chunks) > 0 {
		first := q.chunks[0]
		copied := copy(dst[n:], first[q.start:])
		n, q.start, q.size = n+copied, q.start+copied, q.size-copied
		if q.start < len(first) {
			return n
		}
		q.held.Add(-int64(cap(first)))
		q.total.Add(-int64(cap(first)))
		q.chunks[0], q.chunks, q.start = nil, q.chunks[1:], 0
	}
	q.chunks = nil
	return n
}

// release discards the queue.
func (q *inputQueue) release() {
	if n := q.held.Swap(0); n > 0 {
		q.total.Add(-n)
	}
	q.chunks, q.start, q.size = nil, 0, 0
}

// limitQueuedInput enforces Limits.QueuedInput. It closes the clients that hold the most, so that
// clients that never read cannot deny the budget to others.
func (s *Server) limitQueuedInput() {
	if limit := s.opts.Limits.QueuedInput.Load(); limit > 0 && s.queuedBytes.Load() > limit {
		reason := fmt.Sprintf("the node's budget for queued input (%d bytes) is used up, and this client "+
			"holds the most: send smaller pipelines, or read replies while sending", limit)
		s.dropLargest(s.sessions.all(), limit, overInput, reason,
			func(c *Session) int64 { return c.in.queue.held.Load() })
	}
}
