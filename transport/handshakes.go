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
	"github.com/quorate/quorate/internal/nonblock"
)

// A handshake takes a millisecond of a processor, a hundred times what a command takes. So only a part of the processors compute for
// handshakes at a time, and the others wait in line, those that are nearly through in front: thousands of clients that come back together
// don't hold up those that are served.
//
// A program that opens a thousand connections goes on with each of them only when it has worked at all others, which takes it many
// seconds. If the server lost patience meanwhile the program would begin anew, and the storm never end. So no client is cut off that goes
// on within a minute, as long as there is room.
//
// Clients that stop half way mustn't keep others out: only so many handshakes are under way at a time, and whoever comes then waits in
// line, which takes no memory for TLS. Those that let the server wait for much longer than others, who got through lately, have to make
// room, and first those that haven't even said hello.

// handshakeIdle is for how long a client may let the server wait, or wait for room itself. Tests change it.
var handshakeIdle = time.Minute

const (
	handshakeBytes = 64 << 10               // that a client may send for it: certificates take a few thousand
	handshakesMost = 2500                   // under way at a time; fewer with a small maxclients
	handshakesFree = 16                     // that are always allowed
	handshakeLook  = 100 * time.Millisecond // between two looks whether somebody has to make room

	helloStall   = time.Second     // who hasn't said hello after so long may have to go
	answerStall  = 5 * time.Second // or who has, and then lets the server wait
	stallFactor  = 4               // times what others took that got through, if that is longer
	stallsLately = 10 * time.Second
)

// ousted is greeting.since of who has to make room.
const ousted = -1

var (
	errLongHandshake  = errors.New("it sent too much data before the handshake completed")
	errManyHandshakes = errors.New("too many handshakes are in progress")
)

// handshakes are those under way. The zero value has none.
type handshakes struct {
	turns turns

	mu       sync.Mutex
	most     int       // that may be under way
	underWay list.List // of *greeting, in the order of their beginning
	waiting  list.List // of *newcomer, first come first
	stalls   stalls

	refusals refusals
	failed   atomic.Int64
}

// newcomer is a client that waits for room.
type newcomer struct {
	g  *greeting
	at chan *list.Element // capacity 1: its place in underWay
}

// greeting is a handshake under way.
type greeting struct {
	session *Session
	turns   *turns
	since   atomic.Int64       // when it began to wait for its client; 0: it doesn't; ousted: it has to go
	longest time.Duration      // that it has waited
	bytes   int                // that have come
	alert   certs.AlertScanner // what the client says against this server
	greeted atomic.Bool        // the server has answered the hello
}

// read is a read during the handshake: while it waits, others compute. What has arrived is the server's to deal with, however long
// that takes: the time ends before it is read, so that makeRoomLocked finds either the input or no time.
func (g *greeting) read(w *wire, b []byte) (int, error) {
	if g.bytes > handshakeBytes {
		return 0, errLongHandshake
	}
	// Other goroutines wake a session by setting a read deadline in the past, as the janitor does
	// with idle ones. That is not the handshake's timeout, so the read is repeated.
	for began := time.Now(); ; {
		n, err := g.readSince(began, w, b)
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) >= handshakeIdle {
			return n, err
		}
	}
}

// readSince is one attempt of a read that has been waiting for the client since began.
func (g *greeting) readSince(began time.Time, w *wire, b []byte) (int, error) {
	if err := w.Conn.SetReadDeadline(began.Add(handshakeIdle)); err != nil {
		return 0, err
	}
	if g.session.srv.closing.Load() || g.session.retired.Load() { // its deadline may have come before this one
		return 0, net.ErrClosed
	}
	g.since.Store(began.UnixNano())
	g.turns.give()
	err := nonblock.Await(w.Conn)
	if !g.since.CompareAndSwap(began.UnixNano(), 0) {
		err = net.ErrClosed
	}
	g.longest = max(g.longest, time.Since(began))
	g.turns.take(g.greeted.Load())
	if err != nil {
		return 0, err
	}
	n, err := w.Conn.Read(b)
	g.bytes += n
	g.alert.Scan(b[:n])
	return n, err
}

// write is a write during the handshake. Sockets take what the server has to say there at once, unless a client is up to something.
func (g *greeting) write(w *wire, b []byte) (int, error) {
	if err := w.Conn.SetWriteDeadline(time.Now().Add(handshakeIdle)); err != nil {
		return 0, err
	}
	g.turns.give()
	n, err := w.Conn.Write(b)
	g.turns.take(true)
	return n, err
}

// reason says why a handshake has failed. Some clients refuse a certificate without a word.
func (g *greeting) reason(err error) string {
	reason := certs.Reason(err)
	if reason == certs.Gone && g.greeted.Load() {
		reason += ", after receiving this server's certificate, which it may not trust"
	}
	return reason
}

// begin enters a handshake when there is room for it; nil if there is none for too long, its client has gone, or ends says to end.
func (h *handshakes) begin(g *greeting, most int, ends func() bool) *list.Element {
	g.turns = &h.turns
	h.mu.Lock()
	h.most = most
	if h.waiting.Len() == 0 && h.underWay.Len() < most {
		defer h.mu.Unlock()
		return h.underWay.PushBack(g)
	}
	w := &newcomer{g, make(chan *list.Element, 1)}
	place := h.waiting.PushBack(w)
	h.mu.Unlock()
	tick := time.NewTicker(handshakeLook)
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
			h.makeRoomLocked()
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

// admitLocked lets in who waits, as far as there is room.
func (h *handshakes) admitLocked() {
	for h.waiting.Len() > 0 && h.underWay.Len() < h.most {
		w := h.waiting.Remove(h.waiting.Front()).(*newcomer)
		w.at <- h.underWay.PushBack(w.g)
	}
}

// makeRoomLocked ends handshakes whose clients let the server wait, one for each that waits for room.
func (h *handshakes) makeRoomLocked() {
	now := time.Now()
	for _, greeted := range []bool{false, true} {
		patience := h.stalls.patience(greeted, now)
		for e := h.underWay.Front(); e != nil && h.underWay.Len()+h.waiting.Len() > h.most; {
			g, next := e.Value.(*greeting), e.Next()
			since := g.since.Load()
			if since > 0 && g.greeted.Load() == greeted && now.UnixNano()-since > int64(patience) &&
				!nonblock.Arrived(socketOf(g.session.conn)) && g.since.CompareAndSwap(since, ousted) {
				h.underWay.Remove(e)
				g.session.kill()
			}
			e = next
		}
	}
}

// end takes a handshake away that begin has entered.
func (h *handshakes) end(at *list.Element, done bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if done {
		h.stalls.note(at.Value.(*greeting).longest, time.Now())
	}
	h.underWay.Remove(at) // does nothing if makeRoomLocked has done it
	h.admitLocked()
}

// stalls is for how long clients that got through lately have let the server wait at the most. The zero value knows of none.
type stalls struct {
	began       time.Time // of the present stallsLately
	now, before time.Duration
}

func (s *stalls) turn(now time.Time) {
	if past := now.Sub(s.began); past > 2*stallsLately {
		s.began, s.now, s.before = now, 0, 0
	} else if past > stallsLately {
		s.began, s.now, s.before = now, 0, s.now
	}
}

func (s *stalls) note(longest time.Duration, now time.Time) {
	s.turn(now)
	s.now = max(s.now, longest)
}

// patience returns after how long a client may have to go that lets the server wait.
func (s *stalls) patience(greeted bool, now time.Time) time.Duration {
	s.turn(now)
	least := helloStall
	if greeted {
		least = answerStall
	}
	return max(least, stallFactor*max(s.now, s.before))
}

// turns share out the part of the processors that computes for handshakes. The zero value is ready.
type turns struct {
	mu      sync.Mutex
	taken   int
	waiting [2]list.List // of chan struct{}: those whose hello was answered already, and the others
}

// take waits until the caller may compute.
func (t *turns) take(greeted bool) {
	t.mu.Lock()
	if t.taken < max(1, runtime.GOMAXPROCS(0)/2) {
		t.taken++
		t.mu.Unlock()
		return
	}
	turn, line := make(chan struct{}), &t.waiting[1]
	if greeted {
		line = &t.waiting[0]
	}
	line.PushBack(turn)
	t.mu.Unlock()
	<-turn
}

// give lets the next one compute.
func (t *turns) give() {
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
