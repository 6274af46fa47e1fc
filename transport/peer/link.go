package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/retry"
)

// link is a way to one address, of which there are two: at most one dialled connection, made when
// somebody needs it and made again after it broke.
type link struct {
	m    *Mux
	addr string

	conn     atomic.Pointer[outgoing]  // nil if not connected
	dropped  atomic.Bool               // see Dropped
	reported atomic.Int64              // when the other node was last told of a failure to connect (monotonic)
	dialing  atomic.Pointer[time.Time] // see dialNetwork
	refused  atomic.Pointer[time.Time] // see Refused
	idle     int                       // guarded by m.mu: monitor ticks without use

	mu      sync.Mutex
	attempt *attempt      // a dial in progress
	backoff retry.Backoff // before the next dial, after failures
	next    time.Time     // no dial before
	renewed time.Time     // when renew last dialled
	lastErr error         // of the last dial
}

// attempt is a dial that everybody who needs the connection waits for.
type attempt struct {
	done chan struct{} // closed when conn or err is set
	conn *outgoing
	err  error

	dismissed <-chan struct{} // closed by dismiss
	dismiss   func()
}

func newAttempt() *attempt {
	dismissed := make(chan struct{})
	return &attempt{done: make(chan struct{}), dismissed: dismissed, dismiss: sync.OnceFunc(func() { close(dismissed) })}
}

// Pauses between failed dials. The largest bounds how long a restarted node
// stays unreachable.
const (
	firstPause   = 10 * time.Millisecond
	longestPause = 80 * time.Millisecond
	idleTicks    = 300 // monitor ticks after which an unused, unconnected link is forgotten
)

// largeRequest is from what size on a request gets a connection apart from others. A heartbeat waits for the frame in front of it,
// and a follower that hears of its leader only after its time makes itself one.
const largeRequest = 4 << 20

// link returns the way to an address for all but large requests.
func (m *Mux) link(addr string) *link { return m.linkFor(addr, 0) }

// linkFor returns the way to an address for a request of a size.
func (m *Mux) linkFor(addr string, size int) *link {
	key := addr
	if size >= knob.LargeRequest.Of(largeRequest) {
		key = "large " + addr
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.links[key]
	if l == nil {
		l = &link{m: m, addr: addr, backoff: retry.Backoff{Min: firstPause, Max: longestPause}}
		m.links[key] = l
	}
	l.idle = 0
	return l
}

// get returns the connection, dialling if there is none. It gives up after limit,
// or when stop or cancel closes (nil channels never do). Errors wrap ErrNotDelivered.
func (l *link) get(limit time.Duration, stop, cancel <-chan struct{}) (*outgoing, error) {
	if c := l.conn.Load(); c != nil {
		return c, nil
	}
	a, err := l.dial()
	if err != nil {
		return nil, notDelivered(err)
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-a.done:
		if a.err != nil {
			return nil, notDelivered(a.err)
		}
		return a.conn, nil
	case <-a.dismissed:
		return nil, notDelivered(errSilent)
	case <-timer.C:
		return nil, notDelivered(fmt.Errorf("connect to %s: %w", l.addr, ErrTimeout))
	case <-stop:
		return nil, notDelivered(ErrClosed)
	case <-cancel:
		return nil, notDelivered(context.Canceled)
	case <-l.m.ctx.Done():
		return nil, notDelivered(ErrClosed)
	}
}

// dial returns the attempt in progress, started here if there was none. Soon
// after a failure it returns that failure instead.
func (l *link) dial() (*attempt, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.attempt != nil {
		return l.attempt, nil
	}
	if c := l.conn.Load(); c != nil {
		a := &attempt{done: make(chan struct{}), conn: c}
		close(a.done)
		return a, nil
	}
	if l.lastErr != nil && time.Now().Before(l.next) {
		return nil, l.lastErr
	}
	a := newAttempt()
	// Owned by the Mux; ends by DialTimeout or Close. Reports through a.
	if !l.m.spawn(func() { l.connect(a) }) {
		return nil, ErrClosed
	}
	l.attempt = a
	return a, nil
}

func (l *link) connect(a *attempt) {
	began := time.Now()
	conn, peer, err := l.m.dial(l.addr, purposeMux)
	l.mu.Lock()
	l.attempt = nil
	if err == nil {
		a.conn = newOutgoing(l, conn, peer)
		a.conn.trips.handshake = time.Since(began)
		l.lastErr = nil
		l.dropped.Store(false)
		l.backoff.Reset()
		l.m.nodeUp(peer.node)
		if old := l.conn.Swap(a.conn); old != nil {
			l.m.retire(old)
		}
	} else {
		a.err = err
		l.lastErr = err
		l.next = time.Now().Add(l.backoff.Next())
	}
	l.mu.Unlock()
	close(a.done)
	if err == nil {
		a.conn.run() // this goroutine becomes the connection's reader
	}
}

// dialled is what the handshake has shown of a dialled connection.
type dialled struct {
	hello
	sent  string // cluster id that we sent
	proof proof
}

// dial connects and shakes hands, within DialTimeout and the round trips. The connection is tracked.
//
// A node that asks for TLS begins with it, any other without. If the other end wants it otherwise, and this one
// can do that, it takes a second try: so TLS can be turned on and off on one node after the other.
func (m *Mux) dial(addr string, purpose byte) (net.Conn, dialled, error) {
	first := m.wantsTLS()
	conn, d, err := m.dialOnce(addr, purpose, first)
	switch own, _ := m.certificate(); {
	case err == nil:
	case !first && own != nil && errors.As(err, new(*askedForTLS)):
		conn, d, err = m.dialOnce(addr, purpose, true)
	case first && m.opts.Earlier() && errors.Is(err, errNoTLSThere):
		conn, d, err = m.dialOnce(addr, purpose, false)
	}
	if isRefusal(err) {
		m.refusals.note("no connection to a node", namedAddr(addr), d.node, errors.Unwrap(err))
	}
	return conn, d, err
}

// TrySecure returns why the node at addr and this one can't talk by TLS, nil if they can or if nobody answers.
func (m *Mux) TrySecure(addr string) error {
	conn, _, err := m.dialOnce(addr, purposeMux, true)
	if err == nil {
		m.drop(conn)
	}
	if !isRefusal(err) {
		return nil
	}
	return errors.Unwrap(err)
}

// errNoTLSThere says that the other end doesn't speak TLS.
var errNoTLSThere = errors.New("the connecting node requires TLS, but the accepting node has no certificate or runs a release before 0.3.0")

// handshakeTrips is how many round trips it takes to connect, to start TLS, and to authenticate.
const handshakeTrips = 4

// dialOnce is dial with or without TLS.
func (m *Mux) dialOnce(addr string, purpose byte, secure bool) (net.Conn, dialled, error) {
	began := time.Now()
	connecting, cancel := context.WithTimeout(m.ctx, m.opts.DialTimeout)
	defer cancel()
	conn, err := m.link(addr).dialNetwork(connecting)
	if err != nil {
		return nil, dialled{}, fmt.Errorf("peer: dial: %w", err)
	}
	// Connecting has taken one round trip.
	ctx, cancel := context.WithDeadline(m.ctx, began.Add(m.opts.DialTimeout+handshakeTrips*time.Since(began)))
	defer cancel()
	conn = nonblock.Conn(conn)
	if !m.track(conn) {
		return nil, dialled{}, ErrClosed
	}
	raw := conn
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn, d, err := m.meet(ctx, raw, purpose, secure)
	if !stop() && err == nil {
		err = ErrTimeout
	}
	if err == nil && !m.retrack(raw, conn) {
		err = ErrClosed
	}
	if err != nil {
		m.drop(raw)
		if ctx.Err() == context.DeadlineExceeded {
			err = errors.Join(ErrTimeout, err)
		}
		return nil, d, fmt.Errorf("peer: handshake with %s: %w", addr, err)
	}
	return conn, d, nil
}

// meet is what happens on a new connection before it is of use.
func (m *Mux) meet(ctx context.Context, conn net.Conn, purpose byte, secure bool) (net.Conn, dialled, error) {
	p, binding := proof{near: OnThisMachine(conn)}, []byte(nil)
	if secure {
		var flaw, err error
		if conn, binding, flaw, err = m.secure(ctx, conn, true); err != nil {
			if m.speaksNoTLS(err) && ctx.Err() == nil {
				err = errNoTLSThere
			}
			return conn, dialled{}, err
		}
		if flaw != nil {
			goodbye := hello{code: purposeRefusal, node: *m.nodeID.Load(), last: flaw.Error()}
			_, _ = conn.Write(goodbye.append(nil)) // the reason is logged here at least
			return conn, dialled{}, flaw
		}
		p.secure = true
	}
	d, err := m.greet(conn, purpose, p, binding)
	return conn, d, err
}

// speaksNoTLS says whether an error of the TLS handshake shows that the other end doesn't know it. Earlier releases
// close the connection without a word.
func (m *Mux) speaksNoTLS(err error) bool {
	var answer tls.RecordHeaderError
	if errors.As(err, &answer) {
		return string(answer.RecordHeader[:]) == handshakeMagic
	}
	return m.opts.Earlier() && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET))
}

// isRefusal distinguishes errors that somebody has to do something about from those of a node or a network that is away.
func isRefusal(err error) bool {
	return err != nil && !errors.As(err, new(net.Error)) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) &&
		!errors.Is(err, ErrClosed) && !errors.Is(err, ErrTimeout)
}

// namedAddr is an address as it was dialled.
type namedAddr string

// Network implements net.Addr.
func (namedAddr) Network() string { return "tcp" }

// String implements net.Addr.
func (a namedAddr) String() string { return string(a) }
