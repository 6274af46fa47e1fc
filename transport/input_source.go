package transport

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
)

// This file reads from a client's socket within the memory limits for input. Bytes normally go to
// the buffer from which commands are parsed. While a command or the output is blocked, they go to a
// queue instead (input_queue.go), from which the buffer is filled later.

// inputSource connects a session's input (reader.go) to its client and to the limits.
type inputSource struct {
	client     *connection
	limit      func() int64  // Of this client's unprocessed input.
	totalLimit *atomic.Int64 // Of the buffers of all clients, or 0.
	queueGrown func()        // Enforces the budget for the queues of all clients.
	grew       func(int64)   // Is told of more memory for this client; may be nil.
	lastWrite  *atomic.Int64 // When the output last made progress, in monotonic ns.

	cutOff bool // The input ends once its backlog is read.
	sealed bool // That has happened.
}

// receive adds input to the buffer. Without wait, it takes only the bytes that have arrived.
func (in *input) receive(wait bool) (int, error) {
	if in.cutOff {
		return in.receiveRest()
	}
	return in.receiveOnce(wait)
}

// receiveRest is receive after the cutoff (drain.go). It fills the buffer, or else ends the input. A short
// read does not prove that nothing is left, least of all with TLS. Nor does an empty socket after a full
// buffer: a proxy or the client's kernel may hold a backlog, and needs a moment to send more.
func (in *input) receiveRest() (n int, err error) {
	var refilledBy time.Time
	if in.full {
		refilledBy = time.Now().Add(pipelineGap)
	}
	for !in.sealed {
		late := time.Now().After(refilledBy)
		more, err := in.receiveOnce(false)
		switch n += more; {
		case err != nil && n == 0:
			return 0, err
		case err != nil, in.full:
			return n, nil
		case more > 0:
		case late:
			in.sealed = true
		default:
			time.Sleep(time.Millisecond)
		}
	}
	return n, nil
}

func (in *input) receiveOnce(wait bool) (int, error) {
	counted := in.queue.size > 0 // Queued input was counted when it arrived.
	n, err := in.fill(in.client.conn, wait, in.limit(), in.totalLimit.Load())
	if !counted {
		in.count(n)
	}
	return n, err
}

// receiveMore is receive without any wait, not even for memory. It reports whether input has
// arrived. It subtracts the bytes from left.
func (in *input) receiveMore(left *int) bool {
	in.hurry = true
	n, err := in.receive(false)
	in.hurry = false
	*left -= n
	return n > 0 && err == nil
}

// enqueue waits for input and appends it to the queue. It closes the connection if the client has
// exceeded a limit.
func (in *input) enqueue() error {
	q := &in.queue
	if q.full() {
		left := in.limit() - int64(len(in.buf)-in.start+q.size)
		if left < 0 {
			in.client.evict(overInput, errInputLimit.Error())
			return errInputLimit
		}
		n := q.grow(left + 1) // One more byte shows that the limit is exceeded.
		if in.noteGrowth(n); n >= maxInputChunk && !headroom.FitsInput(n) {
			in.client.evict(overInput, errInputMemory.Error())
			return errInputMemory
		}
		in.queueGrown()
	}
	n, err := q.receive(in.client.conn)
	in.count(n)
	return err
}

func (in *inputSource) noteGrowth(bytes int64) {
	if in.grew != nil {
		in.grew(bytes)
	}
}

// count adds a read of n bytes from the connection to the statistics.
func (in *input) count(n int) {
	if n > 0 {
		in.received += int64(n)
		in.client.counts.input.Add(int64(n))
		in.client.counts.reads.Add(1)
	}
}
