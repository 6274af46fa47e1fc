package transport

import (
	"container/list"
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/nonblock"
)

// This file limits the CPU time and memory of clients' TLS handshakes.
//
// A handshake costs about a millisecond of CPU time, a hundred times as much as a command. At most
// half of the processors therefore run handshakes, and nearly complete ones have priority.
// Thousands of reconnecting clients then do not delay the connected ones.
//
// A program that opens a thousand connections may take many seconds to return to each. A short
// timeout would make it start over, and the reconnect storm would never end. A client may therefore
// stall for a minute, unless others are queued.
//
// Stalled clients must not lock others out, however. The number of active handshakes is limited,
// and further clients wait in a queue, where they need no TLS buffers. For their sake, the server
// evicts handshakes that have stalled much longer than recent successful ones, beginning with those
// whose ClientHello has not arrived.

// handshakeIdle limits each wait for the client, and the wait in the queue. Tests change it.
var handshakeIdle = time.Minute

const (
	handshakeBytes = 64 << 10               // input limit; certificates need a few KiB
	maxHandshakes  = 2500                   // active at once; fewer with a small maxclients
	minHandshakes  = 16                     // allowed however small maxclients is
	handshakePoll  = 100 * time.Millisecond // interval between checks for stalled handshakes

	helloStall  = time.Second     // minimum stall for eviction before the ClientHello
	answerStall = 5 * time.Second // minimum stall for eviction after it
	stallFactor = 4               // an evicted stall also exceeds recent ones by this factor
	stallWindow = 10 * time.Second
)

// handshakeEvicted is the value of tlsHandshake.since after an eviction.
const handshakeEvicted = -1

var (
	errLongHandshake  = errors.New("it sent too much data before the handshake completed")
	errManyHandshakes = errors.New("too many handshakes are in progress")
)

// handshakes tracks a server's active and queued TLS handshakes. The zero value is ready to use.
type handshakes struct {
	cpu cpuLimiter

	mu      sync.Mutex
	limit   int       // maximum length of active
	active  list.List // of *tlsHandshake, oldest first
	waiting list.List // of *queuedHandshake, oldest first
	stalls  stalls

	refusals refusals
	failed   atomic.Int64
}

// queuedHandshake is a handshake that waits to become active.
type queuedHandshake struct {
	g  *tlsHandshake
	at chan *list.Element // capacity 1; receives its element of handshakes.active
}

// tlsHandshake is the state of one client's handshake.
type tlsHandshake struct {
	session       *Session
	cpu           *cpuLimiter
	since         atomic.Int64       // start of the wait for input in monotonic ns, 0 or handshakeEvicted
	longest       time.Duration      // longest wait for input
	bytes         int                // received so far
	alert         certs.AlertScanner // finds TLS alerts from the client
	helloAnswered atomic.Bool        // the server has answered the ClientHello
}

// read reads during the handshake, and releases the CPU permit while it waits. Delays of the server
// must not count as a stall of the client. It therefore clears since before it consumes input, so
// that evictStalledLocked sees either unread input or no wait.
func (g *tlsHandshake) read(w *wire, b []byte) (int, error) {
	if g.bytes > handshakeBytes {
		return 0, errLongHandshake
	}
	// Other goroutines wake a session by setting a read deadline in the past, as the periodic check
	// in janitor.go does with idle ones. That is not the handshake's timeout, so the read is
	// repeated.
	for began := time.Now(); ; {
		n, err := g.readSince(began, w, b)
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) >= handshakeIdle {
			return n, err
		}
	}
}

// readSince is one attempt of a read that has been waiting for the client since began.
func (g *tlsHandshake) readSince(began time.Time, w *wire, b []byte) (int, error) {
	if err := w.Conn.SetReadDeadline(began.Add(handshakeIdle)); err != nil {
		return 0, err
	}
	// Close or Retire may have set a deadline that the call above has overwritten.
	if g.session.srv.closing.Load() || g.session.retired.Load() {
		return 0, net.ErrClosed
	}
	g.since.Store(monotonic.Of(began))
	g.cpu.release()
	err := nonblock.Await(w.Conn)
	if !g.since.CompareAndSwap(monotonic.Of(began), 0) {
		err = net.ErrClosed
	}
	g.longest = max(g.longest, time.Since(began))
	g.cpu.acquire(g.helloAnswered.Load())
	if err != nil {
		return 0, err
	}
	n, err := w.Conn.Read(b)
	g.bytes += n
	g.alert.Scan(b[:n])
	return n, err
}

// write writes during the handshake. The socket normally accepts the data immediately, but a
// malicious client could block it, so the CPU permit is released meanwhile.
func (g *tlsHandshake) write(w *wire, b []byte) (int, error) {
	if err := w.Conn.SetWriteDeadline(time.Now().Add(handshakeIdle)); err != nil {
		return 0, err
	}
	g.cpu.release()
	n, err := w.Conn.Write(b)
	g.cpu.acquire(true)
	return n, err
}

// reason explains a failed handshake. Some clients reject a certificate without sending an alert.
func (g *tlsHandshake) reason(err error) string {
	reason := certs.Reason(err)
	if reason == certs.Gone && g.helloAnswered.Load() {
		reason += ", after receiving this server's certificate, which it may not trust"
	}
	return reason
}

// begin waits until fewer than most handshakes are active, and registers g. It returns nil if the
// wait times out, the client disconnects, or ends returns true.
func (h *handshakes) begin(g *tlsHandshake, most int, ends func() bool) *list.Element {
	g.cpu = &h.cpu
	h.mu.Lock()
	h.limit = most
	if h.waiting.Len() == 0 && h.active.Len() < most {
		defer h.mu.Unlock()
		return h.active.PushBack(g)
	}
	w := &queuedHandshake{g, make(chan *list.Element, 1)}
	place := h.waiting.PushBack(w)
	h.mu.Unlock()
	tick := time.NewTicker(handshakePoll)
	defer tick.Stop()
	for end := time.Now().Add(handshakeIdle); ; {
		select {
		case at := <-w.at:
			return at
		case <-tick.C:
		}
		leaves := ends() || time.Now().After(end) || nonblock.Ended(socketOf(g.session.conn))
		h.mu.Lock()
		if h.waiting.Front() == place {
			h.evictStalledLocked()
			h.admitLocked()
		}
		if leaves && len(w.at) == 0 {
			h.waiting.Remove(place)
			h.mu.Unlock()
			return nil
		}
		h.mu.Unlock()
	}
}

// admitLocked activates queued handshakes up to the limit.
func (h *handshakes) admitLocked() {
	for h.waiting.Len() > 0 && h.active.Len() < h.limit {
		w := h.waiting.Remove(h.waiting.Front()).(*queuedHandshake)
		w.at <- h.active.PushBack(w.g)
	}
}

// evictStalledLocked closes stalled handshakes, at most one for each queued handshake.
func (h *handshakes) evictStalledLocked() {
	now := time.Now()
	for _, helloAnswered := range []bool{false, true} {
		timeout := h.stalls.timeout(helloAnswered, now)
		for e := h.active.Front(); e != nil && h.active.Len()+h.waiting.Len() > h.limit; {
			g, next := e.Value.(*tlsHandshake), e.Next()
			since := g.since.Load()
			if since > 0 && g.helloAnswered.Load() == helloAnswered && monotonic.Of(now)-since > int64(timeout) &&
				!nonblock.Arrived(socketOf(g.session.conn)) && g.since.CompareAndSwap(since, handshakeEvicted) {
				h.active.Remove(e)
				g.session.kill()
			}
			e = next
		}
	}
}

// end unregisters a handshake that begin has registered. done is true if it succeeded.
func (h *handshakes) end(at *list.Element, done bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if done {
		h.stalls.note(at.Value.(*tlsHandshake).longest, time.Now())
	}
	h.active.Remove(at) // does nothing after an eviction
	h.admitLocked()
}

// stalls tracks the longest wait for input among successful handshakes, in the current and the
// previous stallWindow. The zero value is ready to use.
type stalls struct {
	began       time.Time // start of the current window
	now, before time.Duration
}

func (s *stalls) rotate(now time.Time) {
	if past := now.Sub(s.began); past > 2*stallWindow {
		s.began, s.now, s.before = now, 0, 0
	} else if past > stallWindow {
		s.began, s.now, s.before = now, 0, s.now
	}
}

func (s *stalls) note(longest time.Duration, now time.Time) {
	s.rotate(now)
	s.now = max(s.now, longest)
}

// timeout returns how long a handshake may stall before it can be evicted.
func (s *stalls) timeout(helloAnswered bool, now time.Time) time.Duration {
	s.rotate(now)
	least := helloStall
	if helloAnswered {
		least = answerStall
	}
	return max(least, stallFactor*max(s.now, s.before))
}

// cpuLimiter is a semaphore with two priorities that limits handshakes to half of the processors.
// The zero value is ready to use.
type cpuLimiter struct {
	mu      sync.Mutex
	taken   int
	waiting [2]list.List // of chan struct{}; index 0 has priority
}

// acquire waits for a permit. Handshakes whose ClientHello has been answered go first.
func (t *cpuLimiter) acquire(helloAnswered bool) {
	t.mu.Lock()
	if t.taken < max(1, runtime.GOMAXPROCS(0)/2) {
		t.taken++
		t.mu.Unlock()
		return
	}
	turn, line := make(chan struct{}), &t.waiting[1]
	if helloAnswered {
		line = &t.waiting[0]
	}
	line.PushBack(turn)
	t.mu.Unlock()
	<-turn
}

// release returns a permit, or passes it to the next waiter.
func (t *cpuLimiter) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.waiting {
		if line := &t.waiting[i]; line.Len() > 0 {
			close(line.Remove(line.Front()).(chan struct{}))
			return
		}
	}
	t.taken--
}
