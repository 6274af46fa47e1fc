package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/resp"
)

// pushWriter sends replies that no command asked for: messages, invalidations, and what a replica is sent.
type pushWriter struct {
	client  pushClient
	pending *atomic.Int64 // bytes that the connection's current write has yet to send

	backlog atomic.Int64           // bytes of messages that wait
	push    atomic.Pointer[pushes] // nil: nobody has ever had a message for it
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

// Messages that a session did not ask for at that moment (pub/sub, invalidated
// keys, MONITOR) are queued by other goroutines and never make those wait: a session
// whose queue exceeds client-output-buffer-limit is closed. A lock around each write would
// have publishers wait for the slowest subscriber, and a writing goroutine for each session would
// cost every reply two switches.
//
// While the session runs commands it writes what is queued itself: before the replies
// of commands that arrived later, and otherwise behind the replies of the commands that
// are done. While it waits for input, a goroutine
// that lives as long as there is something to write does. So a message never
// stands inside a reply, and one that was caused by a change after a read is
// never written before the reply to that read.

// pushes are the messages of one session. Safe for concurrent use.
type pushes struct {
	mu       sync.Mutex
	idle     sync.Cond // signalled when sending ends; its lock is mu
	proto    int       // the session's protocol
	waiting  pushQueue
	spare    []byte
	inflight int       // bytes that send is writing
	running  bool      // the session runs commands: it writes what waits
	held     bool      // it doesn't yet, but a command that waited has its reply
	sending  bool      // send runs
	closed   bool      // nothing is taken any more
	since    time.Time // over the soft limit since then; zero: not over it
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

// ownPushes returns the session's queue, made if need be. Only the session's own
// goroutine may call it.
func (p *pushWriter) ownPushes(proto int) *pushes {
	if q := p.push.Load(); q != nil {
		return q
	}
	return p.makePushes(proto)
}

// makePushes makes the queue of a session that is taken to be running commands.
func (p *pushWriter) makePushes(proto int) *pushes {
	q := &pushes{running: true, proto: proto}
	q.idle.L = &q.mu
	if !p.push.CompareAndSwap(nil, q) {
		return p.push.Load()
	}
	return q
}

// foreignPushes is ownPushes for other goroutines. Whether a session without a
// queue runs commands is not known outside: it is woken up and finds out.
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
	if reason := p.overLimit(q, time.Now); reason != "" {
		q.closed = true
		q.waiting = pushQueue{}
		p.backlog.Store(0)
		p.client.evict(overOutput, reason)
		return
	}
	p.startSending(q)
}

// startSending has what waits written if the session doesn't do it. The caller
// holds q.mu.
func (p *pushWriter) startSending(q *pushes) {
	if q.waiting.size > 0 && !q.running && !q.held && !q.sending && !q.closed {
		q.sending = true
		// Owned by the session. Stops when nothing waits, the session runs
		// commands or its connection is closed; close waits for that.
		go p.send(q)
	}
}

// send writes what waits until nothing does.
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
		if own && cap(b) <= keepOutput {
			q.spare = b
		}
		if !ok {
			q.closed = true
			p.client.interrupt() // it ends when what the client has sent has run
		}
	}
	q.sending = false
	q.idle.Broadcast()
}

// overLimit returns why a session that has so much unread must be closed, or "".
// Source: client-output-buffer-limit of Redis. The caller holds q.mu.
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

// begin notes that the session runs commands from now on.
func (p *pushWriter) begin() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.running, q.held = true, false
		q.mu.Unlock()
	}
}

// holdBack, from any goroutine, notes that a command for which the session waits
// has its reply: messages from now on come behind it.
func (p *pushWriter) holdBack() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.held = true
		q.mu.Unlock()
	}
}

// rest notes that the session has written all its replies and waits.
func (p *pushWriter) rest() {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.running = false
		p.startSending(q)
		q.mu.Unlock()
	}
}

// drain appends the messages that wait to the replies. The caller has made sure
// that the replies end with a complete one and that the unit is empty. It waits
// for a write that is under way, so no lock may be held.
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
	out.Buf = q.waiting.appendTo(out.Buf)
	p.backlog.Store(0)
}

// precede puts the messages that wait in front of the replies to commands that have just arrived. It
// has the preconditions of drain, but does not wait: write does, before it sends anything.
func (p *pushWriter) precede(out *resp.Writer) {
	if q := p.push.Load(); q != nil && p.backlog.Load() > 0 {
		out.Buf = q.takeAll(out.Buf, &p.backlog)
	}
}

// takeAll appends the messages that wait to dst, and zeroes backlog, which counts them.
func (q *pushes) takeAll(dst []byte, backlog *atomic.Int64) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	backlog.Store(0)
	return q.waiting.appendTo(dst)
}

// endPushes ends the queue: the connection is closed.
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

// speak has messages written in another protocol from now on.
func (p *pushWriter) speak(proto int) {
	if q := p.push.Load(); q != nil {
		q.mu.Lock()
		q.proto = proto
		q.mu.Unlock()
	}
}
