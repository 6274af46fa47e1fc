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

// The port of the pages takes several protocols, and the first byte of a connection says which:
// a handshake of TLS begins with one that no text begins with. What comes out of TLS is sorted
// like what came without. links accepts, sorts and counts the connections, and each protocol gets
// its own from a listener that has nothing else. Without a Sentinel's clients (http_sentinel.go) everything is HTTP.
//
// Others may connect as they like, so nothing that they do holds up more than their own
// connection, and of these there are only so many. When all places are taken the one that has been
// waiting for longest goes: who connects and is silent can't keep others out. Readers on this
// machine have places of their own.
//
// Clients that look for a Sentinel may come by the hundred, when their servers have failed over, and take many seconds
// for a handshake of TLS then. So for that there are more places, and time.

const (
	places    = 32          // connections from this machine, and as many from others
	greeting  = 500         // as many again that are in a handshake of TLS, or have just ended it
	greetTime = time.Minute // for a handshake
)

// firstOfTLS is the first byte of a handshake: the record's type.
const firstOfTLS = 0x16

// links are the connections of a port. Safe for concurrent use.
type links struct {
	tls    func() *tls.Config
	sorted *inbox
	resp   func(*link) // serves who speaks Redis's protocol; nil: nobody does
	// oneServer reports whether there is anything to ask by that protocol yet. Not nil with resp.
	oneServer func() bool
	wg        sync.WaitGroup // goroutines of links

	mu        sync.Mutex
	closed    bool
	listeners map[net.Listener]struct{}
	open      []*link // in the order in which they came
}

func newLinks(config func() *tls.Config) *links {
	return &links{tls: config, sorted: newInbox(), listeners: map[net.Listener]struct{}{}}
}

// link is a connection as its protocol sees it: what is behind TLS if there is any.
type link struct {
	net.Conn
	in     *bufio.Reader // of Conn
	raw    net.Conn
	of     *links
	local  bool                 // from this machine
	secure *tls.ConnectionState // nil without TLS
	busy   atomic.Bool          // it is being answered
	greets bool                 // it counts as one in a handshake; guarded by links.mu
}

// Read implements net.Conn.
func (k *link) Read(b []byte) (int, error) { return k.in.Read(b) }

// Close implements net.Conn.
func (k *link) Close() error {
	k.of.forget(k)
	return k.Conn.Close()
}

// first returns the first byte, which stays to be read.
func (k *link) first() (byte, error) {
	b, err := k.in.Peek(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// Serve accepts connections from l until that or the server closes, and returns nil then.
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
		if err != nil { // out of descriptors, or the reader is gone already
			if !retry.SleepOrStop(context.Background(), p.sorted.done, backoff.Next()) {
				return nil
			}
			continue
		}
		backoff.Reset()
		if k := p.admit(c); k != nil {
			// Owned by links. Stops when the connection is sorted, or has let the server wait for too long.
			go func() {
				defer p.wg.Done()
				p.sort(k)
			}()
		}
	}
}

// admit gives a connection a place, for which another may have to go, or closes it and returns nil.
func (p *links) admit(c net.Conn) *link {
	k := &link{Conn: c, in: bufio.NewReaderSize(c, 16), raw: c, of: p, local: peer.OnThisMachine(c)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || !p.makePlaceLocked(k, places) {
		_ = c.Close() // nothing was sent
		return nil
	}
	p.open = append(p.open, k)
	p.wg.Add(1)
	return k
}

// makePlaceLocked closes the oldest connection of k's kind if there are so many others. False: none of them can go.
func (p *links) makePlaceLocked(k *link, most int) bool {
	same, oldest := 0, -1
	for i, other := range p.open {
		if other == k || other.local != k.local || other.greets != k.greets {
			continue
		}
		same++
		if oldest < 0 && !other.busy.Load() {
			oldest = i
		}
	}
	if same >= most && oldest >= 0 {
		_ = p.open[oldest].raw.Close() // whoever reads from it finds out
		p.open = slices.Delete(p.open, oldest, oldest+1)
	}
	return same < most || oldest >= 0
}

// greet has a connection count as one in a handshake, or not any more. False: there is no place for it.
func (p *links) greet(k *link, on bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if k.greets == on {
		return true
	}
	k.greets = on
	if on {
		return p.makePlaceLocked(k, greeting)
	}
	return p.makePlaceLocked(k, places)
}

func (p *links) forget(k *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = slices.DeleteFunc(p.open, func(other *link) bool { return other == k })
}

// sort finds out what a connection speaks and hands it on.
func (p *links) sort(k *link) {
	_ = k.raw.SetDeadline(time.Now().Add(headerTime)) // fails only where reading does
	first, err := k.first()
	if config := p.tls(); err == nil && first == firstOfTLS && config != nil {
		_ = k.raw.SetDeadline(time.Now().Add(greetTime))
		if err = net.ErrClosed; p.greet(k, true) {
			err = k.handshake(config)
		}
	}
	if err != nil {
		_ = k.raw.Close() // there is nobody to report it to
		p.forget(k)
		return
	}
	redis := false
	if p.resp != nil && p.oneServer() {
		if k.secure != nil {
			_ = k.raw.SetDeadline(time.Now().Add(greetTime)) // for the first byte behind the handshake
		}
		redis = k.speaksRESP()
	}
	_ = k.raw.SetDeadline(time.Time{})
	if redis {
		p.resp(k)
		return
	}
	if !p.greet(k, false) {
		_ = k.Close()
		return
	}
	p.sorted.take(k)
}

// handshake makes the link one over TLS.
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
		_ = k.raw.Close() // whoever reads from it finds out
	}
	p.sorted.stop()
}

// buffered is a connection of which something was read already.
type buffered struct {
	net.Conn
	in *bufio.Reader
}

// Read implements net.Conn.
func (b *buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

// inbox is the listener of one protocol.
type inbox struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newInbox() *inbox { return &inbox{conns: make(chan net.Conn), done: make(chan struct{})} }

func (s *inbox) take(c net.Conn) {
	select {
	case s.conns <- c:
	case <-s.done:
		_ = c.Close() // nothing was sent
	}
}

func (s *inbox) stop() { s.once.Do(func() { close(s.done) }) }

// Accept implements net.Listener.
func (s *inbox) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (s *inbox) Close() error {
	s.stop()
	return nil
}

// Addr implements net.Listener.
func (s *inbox) Addr() net.Addr { return &net.TCPAddr{} }

type linkKey struct{}

// withLink has requests know their connection.
func withLink(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, linkKey{}, c)
}

func linkOf(r *http.Request) *link { return r.Context().Value(linkKey{}).(*link) }
