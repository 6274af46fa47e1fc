package transport

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/resp"
)

// Everything that a session sends passes through its outputQueue: replies, pinned values, RDB files
// and push messages. The last are Pub/Sub messages, invalidations, MONITOR lines and the replication
// stream.
//
// Other goroutines add messages and never wait. A lock around each write would make publishers wait
// for the slowest subscriber, and a writer goroutine per session would cost every reply two context
// switches. Instead, the session writes the queue while it runs commands, and a temporary goroutine
// does so while the session waits.
//
// A message that arrives while commands run is held back until the session places it between two
// replies. A message therefore never splits a reply, and one that is caused by a change after a read
// never precedes that read's reply.

const (
	// writePiece is the size of one write. Writing in pieces distinguishes a slow client from a stalled one.
	writePiece = 256 << 10
	// vectorChunks is the number of chunks that a socket gets in one write without a copy.
	vectorChunks = 8
)

// message is a push message, which is encoded for a protocol when that is first needed. It is not safe
// for concurrent use.
type message struct {
	write   func(w *resp.Writer) // It writes nothing if the protocol has no such message.
	encoded [4][]byte            // By protocol.
}

func (m *message) in(proto int) []byte {
	if m.encoded[proto] == nil {
		w := resp.Writer{Proto: proto, Buf: make([]byte, 0, 64)}
		m.write(&w)
		m.encoded[proto] = w.Buf
	}
	return m.encoded[proto]
}

// outputLimit is client-output-buffer-limit for one class of clients. Exceeding hard closes a client
// immediately, and exceeding soft closes it after softTime. A size of 0 is unlimited.
type outputLimit struct {
	hard, soft int64
	softTime   time.Duration
}

// outputQueue holds a client's unsent output, and enforces its limit. It is safe for concurrent use.
type outputQueue struct {
	client    *connection
	limit     func() outputLimit
	lowMemory func(more int64) bool
	grew      func(bytes int64) // Is told of waiting messages; may be nil.

	unsent  atomic.Int64 // All bytes, including those of the current write.
	pending atomic.Int64 // The bytes of the current write.
	writing atomic.Int64 // When the current write began, in monotonic ns, or 0.
	sent    atomic.Int64 // Bytes since the session began.

	mu         sync.Mutex
	idle       sync.Cond // Signalled when sending ends.
	ready      chunkList // In the order in which the client gets it.
	held       chunkList // Messages that have no place among the replies yet.
	proto      int
	running    bool      // The session is running commands.
	replyFirst bool      // A blocked command has been served, and its reply must precede new messages.
	sending    bool      // A goroutine is writing the queue.
	deaf       bool      // Further messages are discarded.
	closed     bool      // All further output is discarded.
	overSince  time.Time // When the soft limit was exceeded, or zero.

	// The sending goroutine owns these. They are fields only so that writing does not allocate.
	taken  [][]byte
	vector net.Buffers
}

// init prepares the queue. It holds messages back until rest is called.
func (q *outputQueue) init(client *connection, limit func() outputLimit, lowMemory func(int64) bool) {
	q.client, q.limit, q.lowMemory = client, limit, lowMemory
	q.idle.L, q.proto, q.running = &q.mu, 2, true
}

// notify adds a message. It never blocks, but closes a client that has exceeded a limit.
func (q *outputQueue) notify(m *message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.deaf {
		return
	}
	b := m.in(q.proto)
	if len(b) == 0 {
		return
	}
	q.held.add(b)
	q.unsent.Add(int64(len(b)))
	if q.enforceLimit(time.Now); q.exhaustsMemory(len(b)) {
		q.evict("the node has reached its memory limit, and this client is not reading its messages")
	}
	q.reportGrowth(len(b))
	q.startSending()
}

// reportGrowth passes on the size of a new message, unless the queue is small. Replies have their
// own budget, and count only if the janitor finds them unread.
func (q *outputQueue) reportGrowth(n int) {
	if q.unsent.Load() >= flushAt && q.grew != nil {
		q.grew(int64(n))
	}
}

// refuseMessages discards all messages that are added from now on.
func (q *outputQueue) refuseMessages() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deaf = true
}

// exhaustsMemory reports whether many messages are waiting, and the process is about to run out of
// memory. Many queues can cause that while each is within its own limit. It checks once for every
// copiedQueue bytes. The caller holds q.mu.
func (q *outputQueue) exhaustsMemory(added int) bool {
	size, step := q.held.size, copiedQueue()
	if !q.running { // Otherwise ready may hold replies, which have their own budget.
		size += q.ready.size
	}
	before := (size - added) / step
	return before > 0 && size/step > before && q.lowMemory(int64(max(added, step)))
}

// checkLimit closes the client if it has exceeded its soft limit for too long.
func (q *outputQueue) checkLimit(now time.Time) {
	if q.unsent.Load() > 0 {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.enforceLimit(func() time.Time { return now })
	}
}

// enforceLimit requires q.mu.
func (q *outputQueue) enforceLimit(now func() time.Time) {
	switch limit, n := q.limit(), q.unsent.Load(); {
	case q.closed:
	case limit.hard > 0 && n > limit.hard:
		q.evict("output buffer limit")
	case limit.soft == 0 || n <= limit.soft:
		q.overSince = time.Time{}
	case q.overSince.IsZero():
		q.overSince = now()
	case now().Sub(q.overSince) > limit.softTime:
		q.evict("output buffer soft limit")
	}
}

// evict requires q.mu.
func (q *outputQueue) evict(reason string) {
	q.discard()
	q.client.evict(overOutput, reason)
}

// discard requires q.mu.
func (q *outputQueue) discard() {
	q.unsent.Add(-int64(q.ready.size + q.held.size))
	q.closed, q.ready, q.held = true, chunkList{}, chunkList{}
}

// begin records that the session runs commands from now on.
func (q *outputQueue) begin() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running, q.replyFirst = true, false
}

// holdBack records that a blocked command has been served.
func (q *outputQueue) holdBack() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.replyFirst = true
}

// rest records that the session has written all its replies, and waits.
func (q *outputQueue) rest() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running = false
	q.startSending()
}

// setProto sets the protocol version of future messages.
func (q *outputQueue) setProto(proto int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.proto = proto
}

// place appends replies and then the held messages, and returns the size of the messages. If there are
// none, it appends nothing. The replies must not change until the next write returns.
func (q *outputQueue) place(replies []byte) int {
	if q.unsent.Load() == 0 {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	n := q.held.size
	if n > 0 {
		q.addReady(replies)
		q.held.moveTo(&q.ready)
	}
	return n
}

// addReady requires q.mu.
func (q *outputQueue) addReady(b []byte) {
	if !q.closed && len(b) > 0 {
		q.ready.add(b)
		q.unsent.Add(int64(len(b)))
	}
}

// write appends replies and then the held messages, and returns when the client has taken everything
// or is gone. It reports the size of each write to progress.
func (q *outputQueue) write(progress func(n int), replies ...[]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range replies {
		q.addReady(b)
	}
	q.held.moveTo(&q.ready)
	q.enforceLimit(time.Now)
	q.flush(progress)
}

// stream writes a part of a reply, such as an RDB file, while messages stay held back. It returns
// false if the client is gone.
func (q *outputQueue) stream(b []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addReady(b)
	q.flush(func(int) {})
	return !q.closed
}

// flush writes all ready output on behalf of the running session. The caller holds q.mu.
func (q *outputQueue) flush(progress func(n int)) {
	for q.sending {
		q.idle.Wait()
	}
	q.sending = true
	defer q.endSending()
	for q.ready.size > 0 {
		progress(q.sendNext())
	}
}

// startSending passes the messages of a waiting session to a temporary goroutine. The caller holds q.mu.
func (q *outputQueue) startSending() {
	if q.running || q.replyFirst {
		return
	}
	if q.held.moveTo(&q.ready); q.ready.size > 0 && !q.sending {
		q.sending = true
		go q.sendMessages() // Owned by the session. flush and close wait for it.
	}
}

// sendMessages writes until the queue is empty, or the session takes over.
func (q *outputQueue) sendMessages() {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.endSending()
	for q.ready.size > 0 && !q.running {
		q.sendNext()
	}
	if q.client.gone.Load() {
		q.client.interrupt() // The session ends after it has run its remaining input.
	}
}

func (q *outputQueue) endSending() {
	q.sending = false
	q.writing.Store(0)
	q.idle.Broadcast()
}

// sendNext makes one write, and returns its size. The caller holds q.mu, which is released meanwhile.
func (q *outputQueue) sendNext() (n int) {
	limit, direct := knob.WritePiece.Of(writePiece), 1
	if q.ready.size <= limit+limit/8 { // A short remainder is not worth another write.
		limit = q.ready.size
	}
	if isSocket(q.client.conn) {
		direct = vectorChunks
	}
	q.taken, n = q.ready.take(q.taken, limit, direct)
	err := q.transmit(int64(n), len(q.taken) > direct)
	q.taken = emptied(q.taken)
	if left := q.unsent.Add(-int64(n)); !q.overSince.IsZero() && left <= q.limit().soft {
		q.overSince = time.Time{}
	}
	if err != nil {
		q.client.gone.Store(true)
		q.discard()
	}
	return n
}

// joinBuffers holds the buffers in which small chunks are joined for one write.
var joinBuffers = sync.Pool{New: func() any { return new([]byte) }}

// transmit writes q.taken, which holds n bytes. It releases q.mu meanwhile.
func (q *outputQueue) transmit(n int64, join bool) (err error) {
	c, more := q.client, q.ready.size > 0
	q.mu.Unlock()
	defer q.mu.Lock()
	q.pending.Store(n)
	q.writing.Store(monotonic.Now())
	// Count first. A client that has its reply may reset or read the statistics on another connection.
	c.counts.output.Add(n)
	c.counts.writes.Add(1)
	if c.following.Load() {
		c.counts.toReplicas.Add(n)
	}
	switch {
	case len(q.taken) == 1:
		_, err = c.conn.Write(q.taken[0])
	case join:
		buf := joinBuffers.Get().(*[]byte)
		*buf = (*buf)[:0]
		for _, b := range q.taken {
			*buf = append(*buf, b...)
		}
		_, err = c.conn.Write(*buf)
		joinBuffers.Put(buf)
	default:
		q.vector = q.taken
		err = nonblock.WriteBuffers(c.conn, &q.vector)
	}
	q.pending.Store(0)
	// Other sessions may be waiting; see package nonblock. Yielding after every write is slower.
	if sent := q.sent.Add(n); more && sent%int64(largeData()) < n {
		runtime.Gosched()
	}
	return err
}

// isSocket reports whether c can write several buffers with one system call. TLS cannot.
func isSocket(c net.Conn) bool {
	_, ok := c.(syscall.Conn)
	return ok
}

// close discards the queue, and waits for the current write.
func (q *outputQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.discard(); q.sending; {
		q.idle.Wait()
	}
}
