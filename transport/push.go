package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/resp"
)

// pushWriter sends a session's push messages: Pub/Sub messages, invalidations, MONITOR lines and
// the replication stream.
type pushWriter struct {
	client  pushClient
	pending *atomic.Int64 // bytes that the connection's current write has yet to send

	lowMemory func(more int64) bool // headroom.Low, except in tests

	backlog atomic.Int64           // bytes of queued messages
	push    atomic.Pointer[pushes] // nil until it is first needed

	// early holds messages that precede all unwritten replies. The session's goroutine owns it.
	early pushQueue
}

// pushClient is what a pushWriter needs from its session. Any goroutine may call its methods. None
// is called for a session that receives no messages.
type pushClient interface {
	transmit([]byte) bool
	interrupt()
	published() info
	outputLimits() (hard, soft int64, patience time.Duration)
	evict(of limit, reason string)
}

// Other goroutines queue push messages and never wait. A session whose queue exceeds
// client-output-buffer-limit is closed. A lock around each write would make publishers wait for the
// slowest subscriber, and a writer goroutine per session would cost every reply two context
// switches.
//
// While the session runs commands, it writes the queued messages itself: after the replies of
// completed commands, and before those of commands that arrived later. While it waits for input, a
// temporary goroutine writes them. A message therefore never splits a reply, and a message caused
// by a change after a read never precedes that read's reply.

// pushes is the message queue of one session. It is safe for concurrent use.
type pushes struct {
	mu       sync.Mutex
	idle     sync.Cond // signalled when sending ends; its lock is mu
	proto    int       // the session's protocol
	waiting  pushQueue
	spare    []byte
	inflight int       // bytes that send or sendEarly is writing
	running  bool      // the session is running commands, and writes the messages itself
	held     bool      // a blocked command has a reply, which must be written first
	sending  bool      // send is running
	closed   bool      // no more messages are accepted
	since    time.Time // when the soft limit was exceeded; zero while it is not
}

// message is a push in the two protocols, encoded when first needed. Not safe
// for concurrent use.
type message struct {
	write   func(w *resp.Writer) // writes nothing if the protocol has no such message
	encoded [4][]byte            // by protocol
}

func (m *message) in(proto int) []byte {
	if m.encoded[proto] == nil {
		w := resp.Writer{Proto: proto, Buf: make([]byte, 0, 64)}
		m.write(&w)
		m.encoded[proto] = w.Buf
	}
	return m.encoded[proto]
}

// ownPushes returns the queue, and creates it for the given protocol if necessary. Only the
// session's goroutine may call it.
func (p *pushWriter) ownPushes(proto int) *pushes {
	if q := p.push.Load(); q != nil {
		return q
	}
	return p.makePushes(proto)
}

// makePushes creates the queue, assuming that the session is running commands.
func (p *pushWriter) makePushes(proto int) *pushes {
	q := &pushes{running: true, proto: proto}
	q.idle.L = &q.mu
	if !p.push.CompareAndSwap(nil, q) {
		return p.push.Load()
	}
	return q
}

// foreignPushes is ownPushes for other goroutines. They cannot know whether a session without a
// queue is running commands, so it wakes the session to correct that assumption.
func (p *pushWriter) foreignPushes() *pushes {
	if q := p.push.Load(); q != nil {
		return q
	}
	q := p.makePushes(p.client.published().resp)
	p.client.interrupt()
	return q
}

// notify queues a message for the session. It never blocks: a session that lets
// too much pile up is closed.
func (p *pushWriter) notify(m *message) {
	q := p.foreignPushes()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	b := m.in(q.proto)
	if len(b) == 0 {
		return
	}
	q.waiting.add(b)
	p.backlog.Store(int64(q.waiting.size))
	reason := p.overLimit(q, time.Now)
	if reason == "" && p.exhaustsMemory(q.waiting.size, len(b)) {
		reason = "the node has reached its memory limit, and this client is not reading its messages"
	}
	if reason != "" {
		q.closed = true
		q.waiting = pushQueue{}
		p.backlog.Store(0)
		p.client.evict(overOutput, reason)
		return
	}
	p.startSending(q)
}

// exhaustsMemory reports whether a queue that has just grown to size bytes is long, and the process
// is about to run out of memory. Many queues can cause that while each is within its own limit. It
// checks once for every copiedQueue bytes.
func (p *pushWriter) exhaustsMemory(size, added int) bool {
	steps := (size - added) / copiedQueue()
	return steps > 0 && size/copiedQueue() > steps && p.lowMemory(int64(max(added, copiedQueue())))
}

// startSending starts a goroutine that writes the queued messages, unless the session will write
// them. The caller holds q.mu.
func (p *pushWriter) startSending(q *pushes) {
	if q.waiting.size > 0 && !q.running && !q.held && !q.sending && !q.closed {
		q.sending = true
		// Owned by the session. It stops when the queue is empty, the session runs commands or the
		// connection closes. endPushes waits for it.
		go p.send(q)
	}
}

// send writes messages until the queue is empty.
func (p *pushWriter) send(q *pushes) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.waiting.size > 0 && !q.running && !q.held && !q.closed {
		b, own := q.waiting.take(q.spare[:0])
		q.spare = nil
		q.inflight = len(b)
		p.backlog.Store(int64(q.waiting.size))
		q.mu.Unlock()
		ok := p.client.transmit(b)
		q.mu.Lock()
		q.inflight = 0
		if own && cap(b) <= keepOutput() {
			q.spare = b
		}
		if !ok {
			q.closed = true
			p.client.interrupt() // the session ends after it has run its remaining input
		}
	}
	q.sending = false
	q.idle.Broadcast()
}

// overLimit returns which client-output-buffer-limit the session has exceeded, or "". The caller
// holds q.mu.
func (p *pushWriter) overLimit(q *pushes, now func() time.Time) string {
	hard, soft, patience := p.client.outputLimits()
	n := int64(q.waiting.size) + max(int64(q.inflight), p.pending.Load())
	switch {
	case hard > 0 && n > hard:
		return "output buffer limit"
	case soft == 0 || n <= soft:
		q.since = time.Time{}
	case q.since.IsZero():
		q.since = now()
	case now().Sub(q.since) > patience:
		return "output buffer soft limit"
	}
	return ""
}

// checkPushes closes the session if it has been over its soft limit for too
// long: the janitor's part of overLimit.
func (p *pushWriter) checkPushes(now time.Time) {
	q := p.push.Load()
	if q == nil {
		return
	}
	q.mu.Lock()
	reason := ""
	if !q.closed {
		reason = p.overLimit(q, func() time.Time { return now })
	}
	if reason != "" {
		q.closed = true
		q.waiting = pushQueue{}
		p.backlog.Store(0)
	}
	q.mu.Unlock()
	if reason != "" {
		p.client.evict(overOutput, reason)
	}
}

// begin records that the session runs commands from now on.
func (p *pushWriter) begin() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.running, q.held = true, false
		q.mu.Unlock()
	}
}

// holdBack records that a blocked command has its reply, which later messages must follow. Any
// goroutine may call it.
func (p *pushWriter) holdBack() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.held = true
		q.mu.Unlock()
	}
}

// rest records that the session has written all its replies and waits.
func (p *pushWriter) rest() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.running = false
		p.startSending(q)
		q.mu.Unlock()
	}
}

// drain appends the queued messages to out, which must end with a complete reply. The session's
// batch must be empty. drain waits for a running write, so the caller must hold no lock.
func (p *pushWriter) drain(out *resp.Writer) {
	q := p.push.Load()
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.sending {
		q.idle.Wait()
	}
	if p.early.size > 0 {
		q.sendEarly(&p.early, p.client)
	}
	out.Buf = q.waiting.appendTo(out.Buf)
	p.backlog.Store(0)
}

// sendEarly writes the messages that precede has set aside. The caller holds q.mu.
func (q *pushes) sendEarly(early *pushQueue, to pushClient) {
	var spare []byte
	for ok := true; ok && early.size > 0; {
		q.inflight = early.size
		b, own := early.take(spare[:0])
		q.mu.Unlock()
		ok = to.transmit(b)
		q.mu.Lock()
		if own {
			spare = b
		}
	}
	*early, q.inflight = pushQueue{}, 0
}

// precede appends the queued messages to out, ahead of the replies to commands that have just
// arrived. It has the preconditions of drain, but does not wait; Session.write does that.
//
// If possible, it sets a long queue aside for drain instead. A copy would cost each lagging
// subscriber the full size of the messages that it shares with the others.
func (p *pushWriter) precede(out *resp.Writer) {
	if q := p.push.Load(); q != nil && p.backlog.Load() > 0 {
		out.Buf = q.takeAll(out.Buf, &p.early, &p.backlog)
	}
}

// takeAll moves the queued messages to dst or early, and zeroes backlog, which counts them.
func (q *pushes) takeAll(dst []byte, early *pushQueue, backlog *atomic.Int64) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	backlog.Store(0)
	if len(dst) == 0 && early.size == 0 && q.waiting.size > copiedQueue() {
		*early, q.waiting = q.waiting, pushQueue{}
		return dst
	}
	return q.waiting.appendTo(dst)
}

// endPushes discards the queue after the connection was closed, and waits for send.
func (p *pushWriter) endPushes() {
	q := p.push.Load()
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.waiting = pushQueue{}
	p.backlog.Store(0)
	for q.sending {
		q.idle.Wait()
	}
}

// speak sets the protocol version of future messages.
func (p *pushWriter) speak(proto int) {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.proto = proto
		q.mu.Unlock()
	}
}
