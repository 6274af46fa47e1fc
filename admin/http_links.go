package admin

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/transport/peer"
)

// This file accepts connections on the HTTP port, which serves both HTTP and Sentinel clients
// (http_sentinel.go), with or without TLS. The first byte identifies a TLS handshake, and the first
// plaintext bytes distinguish RESP from HTTP. Each protocol's server then receives its connections
// through its own chanListener.
//
// Anyone can connect, so a client must be able to block only its own connection, and the number of
// connections is limited. At the limit, the oldest connection that is not being served is closed,
// so silent clients cannot lock others out. Local and remote clients are counted separately.
//
// After a failover, hundreds of Sentinel clients may connect at once, and their TLS handshakes can
// take many seconds. Handshakes therefore have a higher limit and a longer timeout.

const (
	maxHTTPConns     = 32  // Applies separately to local and remote clients.
	maxHandshakes    = 500 // Likewise, for TLS connections not yet dispatched.
	handshakeTimeout = time.Minute
)

// tlsHandshakeByte is the type of a TLS handshake record. No text protocol starts with this byte.
const tlsHandshakeByte = 0x16

// links tracks and dispatches the connections of the HTTP port. It is safe for concurrent use.
type links struct {
	tls func() *tls.Config
	// sorted passes connections to the HTTP server.
	sorted *chanListener
	resp   func(*link) // Serves a RESP connection. Nil without an embedded Sentinel.
	// oneServer reports whether the node is one of several in plain mode, and thus acts as a
	// Sentinel. It must be set if resp is.
	oneServer func() bool
	wg        sync.WaitGroup // The goroutines that serve the port.

	mu        sync.Mutex
	closed    bool
	listeners map[net.Listener]struct{}
	open      []*link // Oldest first.
}

func newLinks(config func() *tls.Config) *links {
	return &links{tls: config, sorted: newChanListener(), listeners: map[net.Listener]struct{}{}}
}

// link is an accepted connection. After a TLS handshake, Conn is the TLS connection on top of raw.
type link struct {
	net.Conn
	in          *bufio.Reader // Buffers Conn.
	raw         net.Conn
	owner       *links
	local       bool                 // The client is on this machine.
	secure      *tls.ConnectionState // Nil without TLS.
	busy        atomic.Bool          // An authorized request is being served.
	handshaking bool                 // Counts toward maxHandshakes. Guarded by links.mu.
}

// Read implements net.Conn.
func (k *link) Read(b []byte) (int, error) { return k.in.Read(b) }

// Close implements net.Conn.
func (k *link) Close() error {
	k.owner.forget(k)
	return k.Conn.Close()
}

// first returns the next byte without consuming it.
func (k *link) first() (byte, error) {
	b, err := k.in.Peek(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// Serve accepts connections until l or the server is closed, and then returns nil.
func (p *links) Serve(l net.Listener) error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return l.Close()
	}
	p.listeners[l] = struct{}{}
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.listeners, l)
	}()
	backoff := retry.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil { // Out of file descriptors, or the client has already disconnected.
			if !retry.SleepOrStop(context.Background(), p.sorted.done, backoff.Next()) {
				return nil
			}
			continue
		}
		backoff.Reset()
		if k := p.admit(c); k != nil {
			// Owned by links. Stops when the connection is dispatched or times out.
			go func() {
				defer p.wg.Done()
				p.dispatch(k)
			}()
		}
	}
}

// admit registers a connection, evicting another if necessary. If it cannot, it closes c and
// returns nil.
func (p *links) admit(c net.Conn) *link {
	k := &link{Conn: c, in: bufio.NewReaderSize(c, 16), raw: c, owner: p, local: peer.OnThisMachine(c)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || !p.enforceLimitLocked(k, maxHTTPConns) {
		_ = c.Close() // nothing was sent
		return nil
	}
	p.open = append(p.open, k)
	p.wg.Add(1)
	return k
}

// enforceLimitLocked makes room for k if its class (local or remote, handshaking or not) is full,
// by closing the oldest connection that is not busy. It returns false if all of them are busy.
func (p *links) enforceLimitLocked(k *link, most int) bool {
	same, oldest := 0, -1
	for i, other := range p.open {
		if other == k || other.local != k.local || other.handshaking != k.handshaking {
			continue
		}
		same++
		if oldest < 0 && !other.busy.Load() {
			oldest = i
		}
	}
	if same >= most && oldest >= 0 {
		_ = p.open[oldest].raw.Close() // Its reader gets an error.
		p.open = slices.Delete(p.open, oldest, oldest+1)
	}
	return same < most || oldest >= 0
}

// setHandshaking selects the limit that k counts toward. It returns false if k does not fit.
func (p *links) setHandshaking(k *link, on bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if k.handshaking == on {
		return true
	}
	k.handshaking = on
	if on {
		return p.enforceLimitLocked(k, maxHandshakes)
	}
	return p.enforceLimitLocked(k, maxHTTPConns)
}

func (p *links) forget(k *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = slices.DeleteFunc(p.open, func(other *link) bool { return other == k })
}

// dispatch detects a connection's protocol and passes it to that protocol's server.
func (p *links) dispatch(k *link) {
	_ = k.raw.SetDeadline(time.Now().Add(headerTime)) // If this fails, so does the read.
	first, err := k.first()
	if config := p.tls(); err == nil && first == tlsHandshakeByte && config != nil {
		_ = k.raw.SetDeadline(time.Now().Add(handshakeTimeout))
		if err = net.ErrClosed; p.setHandshaking(k, true) {
			err = k.handshake(config)
		}
	}
	if err != nil {
		_ = k.raw.Close() // Best effort.
		p.forget(k)
		return
	}
	redis := false
	if p.resp != nil && p.oneServer() {
		if k.secure != nil {
			_ = k.raw.SetDeadline(time.Now().Add(handshakeTimeout)) // For the first plaintext byte.
		}
		redis = k.speaksRESP()
	}
	_ = k.raw.SetDeadline(time.Time{})
	if redis {
		p.resp(k)
		return
	}
	if !p.setHandshaking(k, false) {
		_ = k.Close()
		return
	}
	p.sorted.deliver(k)
}

// handshake upgrades the link to TLS.
func (k *link) handshake(config *tls.Config) error {
	c := tls.Server(&buffered{k.raw, k.in}, config)
	if err := c.Handshake(); err != nil {
		return err
	}
	state := c.ConnectionState()
	k.Conn, k.in, k.secure = c, bufio.NewReaderSize(c, 16), &state
	return nil
}

// close closes the listeners and all connections.
func (p *links) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for l := range p.listeners {
		_ = l.Close() // Serve returns
	}
	for _, k := range p.open {
		_ = k.raw.Close() // Its reader gets an error.
	}
	p.sorted.stop()
}

// buffered is a connection that reads through a buffer, so that peeked bytes are not lost.
type buffered struct {
	net.Conn
	in *bufio.Reader
}

// Read implements net.Conn.
func (b *buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

// chanListener is a net.Listener that accepts the connections passed to deliver.
type chanListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newChanListener() *chanListener {
	return &chanListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (s *chanListener) deliver(c net.Conn) {
	select {
	case s.conns <- c:
	case <-s.done:
		_ = c.Close() // nothing was sent
	}
}

func (s *chanListener) stop() { s.once.Do(func() { close(s.done) }) }

// Accept implements net.Listener.
func (s *chanListener) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (s *chanListener) Close() error {
	s.stop()
	return nil
}

// Addr implements net.Listener.
func (s *chanListener) Addr() net.Addr { return &net.TCPAddr{} }

type linkKey struct{}

// withLink stores the connection in the context of its requests, for linkOf.
func withLink(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, linkKey{}, c)
}

func linkOf(r *http.Request) *link { return r.Context().Value(linkKey{}).(*link) }
