package transport

import (
	"sync/atomic"

	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
)

// flushAt is the size in bytes at which replies are written.
const flushAt = 64 << 10

// keepOutput returns the size above which a reply buffer is released after the write.
func keepOutput() int { return knob.KeptOutput.Of(64 << 10) }

// output is the part of a session that collects replies, accounts for their memory, and passes them to
// the queue. The session's goroutine owns all of it except the queue.
//
// The buffer holds only replies. Push messages and pinned values (large stored strings that are
// sent without a copy) get their places in the queue, so an offset in the buffer stays valid until
// the next write.
type output struct {
	resp.Writer
	queue outputQueue

	queued   int // The length of the buffer's prefix that is in the queue already, and is final.
	messages int // The bytes of the messages that have been placed since the last write.
	attached attachment

	memory outputMemory
	buffer replyBuffer
	large  largeReplies
	exempt bool // The client is an operator, whose replies may exceed the budget.
}

// outputMemory is the memory accounting that the outputs of all sessions share.
type outputMemory struct {
	buffers   *budget.Budget // Limits the reply buffers of all clients; see reply_budget.go.
	large     *budget.Budget // Makes large reads wait for memory; see large_replies.go.
	largeSeen *atomic.Bool   // Set by the first large reply.
}

func (o *output) init(client *connection, memory outputMemory, limit func() outputLimit) {
	o.queue.init(client, limit, headroom.Low)
	o.memory = memory
	o.large.replies.Budget, o.large.replies.stopping = memory.large, client.stopping
	o.buffer.meter = memory.buffers.NewMeter(budget.Final)
	o.Proto, o.Meter = 2, o.buffer.meter
}

// unwritten returns the number of bytes that have been collected since the last write.
func (o *output) unwritten() int { return len(o.Buf) + len(o.attached.value) + o.messages }

// due reports whether so much has been collected that it should be written before more commands run.
func (o *output) due() bool { return o.unwritten() >= knob.FlushAt.Of(flushAt) }

// placeMessages puts the messages that have arrived so far after the replies in the buffer. While
// commands run, the queue holds push messages back, so that none splits a reply. The session calls
// this where they must precede its next reply. The buffer must end with a complete reply.
func (o *output) placeMessages() {
	if n := o.queue.place(o.Buf[o.queued:]); n > 0 {
		o.queued, o.messages = len(o.Buf), o.messages+n
	}
}

// write sends the replies, and then the remaining messages. It blocks while the client does not
// read, until a periodic check (janitor.go) closes it for exceeding a limit.
func (o *output) write() {
	defer o.recycle()
	o.charge(budget.Final) // Not all replies come from a batch.
	n := int64(len(o.Buf) + len(o.attached.value))
	progress := func(int) {}
	if n > int64(largeData()) || o.large.charged > 0 {
		o.large.charge(n)
		defer o.large.charge(0)
		o.memory.largeSeen.Store(true)
		// Start the timer for clients that hold reserved memory without reading (budget.go).
		// However short the replies are, others may be waiting for that memory.
		o.large.replies.await()
		defer o.large.replies.rested()
		progress = o.large.replies.progress
	}
	at := max(o.queued, o.attached.at)
	o.queue.write(progress, o.Buf[o.queued:at], o.attached.value, o.Buf[at:])
}

// beginStream sends the replies, but keeps holding push messages back. It precedes calls of
// outputQueue.stream, which send a reply such as an RDB file in parts that no message may split.
func (o *output) beginStream() {
	o.queue.stream(o.Buf[o.queued:]) // If it fails, so do the later calls.
	o.recycle()
}

func (o *output) recycle() {
	o.queued, o.messages = 0, 0
	o.attached.release()
	o.buffer.recycle(&o.Writer)
}

// charge counts the current size of the buffer toward the budget for replies. It closes the client
// if the buffer does not fit, or if a reply could not be copied into it.
func (o *output) charge(policy budget.Policy) {
	if c := o.queue.client; (o.Full || !o.buffer.covers(&o.Writer, policy) && !o.exempt) && !c.killed.Load() {
		c.evict(overOutput, overReplyBudget(o.memory.buffers, "there is no memory for this client's replies"))
	}
	o.buffer.hold(cap(o.Buf))
}

// close releases everything after the connection has been closed.
func (o *output) close() {
	o.queue.close()
	o.attached.release()
	o.buffer.meter.Close()
	o.large.charge(0)
}
