package regions

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/regions/roster"
)

// A region connects to any node of another region as a client. It therefore needs only the client
// port, and works through the same proxies and firewalls. Regions do not share users, so both ends
// prove that they know the secret instead, starting with the end that dialed.
//
//	REGIONS LINK <version> <nonce>    -> the other's nonce
//	REGIONS LINK <version> <proof>    -> the other's proof, and its ID
//	REGIONS CALL <kind> <request>     -> the answer: see serve.go

const (
	linkVersion = "1"
	nonceBytes  = 24

	dialTimeout = 4 * time.Second
	// stallTimeout is how long a call may make no progress. Its total time is not limited.
	stallTimeout = 15 * time.Second

	idleLinks         = 64 // to one region
	idleFor           = time.Minute
	maxHandshakeReply = 1 << 10 // bytes of a reply before the other end is authenticated
)

// challenge holds the inputs of the proofs on one connection.
type challenge struct {
	dialerNonce, listenerNonce []byte // random, one from each end
	binding                    []byte // TLS channel binding, which prevents relaying of proofs (RFC 9266)
}

// bind sets the channel binding if the connection uses TLS.
func (c *challenge) bind(secured *tls.ConnectionState) (err error) {
	if secured != nil {
		c.binding, err = secured.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, sha256.Size)
	}
	return err
}

// proof returns the value by which one end shows that it knows the secret.
func (c *challenge) proof(secret, end string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(slices.Concat([]byte("quorate regions "+end), c.dialerNonce, c.listenerNonce, c.binding))
	return mac.Sum(nil)
}

func newNonce() []byte {
	b := make([]byte, nonceBytes)
	rand.Read(b)
	return b
}

// link is a connection to another region. One goroutine uses it at a time.
type link struct {
	socket, conn   net.Conn // conn is socket, or TLS on top of it
	client         *respclient.Conn
	id             stamp.Life    // the other region's ID, or 0 if it has none yet
	noReplyTimeout bool          // set for a blocking command, whose reply may take any time
	timeout        time.Duration // If not 0, replaces stallTimeout until the link returns to the pool.
	addr           string        // the address that was dialed
	broken         bool
	refused        bool // the last request was answered with an error
	idleSince      time.Time

	pool      *sync.Map   // links.open, or nil
	abandoned atomic.Bool // its node has stopped responding; see node_checks.go
}

// refusal is an error that the other region has replied.
type refusal string

func (r refusal) Error() string { return string(r) }

func (l *link) close() {
	l.broken = true
	l.interrupt()
}

// interrupt closes the connection. It may be called during a request.
func (l *link) interrupt() {
	_ = l.socket.Close() // no caller waits for unsent data
	if l.pool != nil {
		l.pool.Delete(l)
	}
}

// closeWrite closes the sending side of the connection. It may be called during a request: that is
// how a forwarded blocking command is withdrawn while its reply can still be read (forward.go).
func (l *link) closeWrite() {
	if tcp, ok := l.socket.(*net.TCPConn); ok {
		_ = tcp.CloseWrite() // If it fails, so does the request.
	}
}

// ask sends a REGIONS subcommand and returns its bulk reply, which may have up to most bytes.
func (l *link) ask(ctx context.Context, most int64, words ...[]byte) (reply []byte, err error) {
	stop := context.AfterFunc(ctx, l.interrupt)
	reply, err = l.exchange(most, words)
	if _, l.refused = errors.AsType[refusal](err); !stop() || err != nil && !l.refused {
		l.close()
	}
	if err != nil && !l.refused && l.abandoned.Load() {
		return nil, errAbandoned
	}
	if invalid, ok := errors.AsType[*respclient.ProtocolError](err); ok {
		err = fmt.Errorf("it is not a region: it replied %.40q", invalid.Line)
	}
	if err != nil {
		return nil, err
	}
	return reply, nil
}

func (l *link) exchange(most int64, words [][]byte) ([]byte, error) {
	if timeout := cmp.Or(l.timeout, stallTimeout); l.noReplyTimeout {
		l.client.SetIdleTimeouts(0, timeout)
	} else {
		l.client.SetIdleTimeouts(timeout, timeout)
	}
	command := append([][]byte{[]byte("REGIONS")}, words...)
	if _, err := l.client.Write(respclient.AppendCommand(nil, command...)); err != nil {
		return nil, err
	}
	line, err := l.client.ReadLine()
	if err != nil {
		return nil, err
	}
	if text, is := bytes.CutPrefix(line, []byte("-")); is {
		return nil, refusal(bytes.TrimPrefix(text[:min(len(text), 300)], []byte("ERR ")))
	}
	return l.client.ReadBulk(line, most)
}

// call sends REGIONS CALL with one of the kinds in serve.go.
func (l *link) call(ctx context.Context, kind string, request []byte) ([]byte, error) {
	return l.ask(ctx, 1<<40, []byte("CALL"), []byte(kind), request)
}

// links is a pool of connections to other regions. Safe for concurrent use.
type links struct {
	opt  Options
	open sync.Map // Its keys are the open links that take has dialed, so that abandon finds them.

	mu     sync.Mutex
	idle   map[stamp.Life][]*link
	last   map[stamp.Life]contact
	ownIP  net.IP // local address of a link, preferably not loopback; see ownAddrs
	closed bool
}

// contact is the node of a region that has answered last.
type contact struct {
	addr    string
	refused bool // It has refused a request since, so the next link goes to the node after it.
}

func newLinks(o Options) *links {
	return &links{opt: o, idle: map[stamp.Life][]*link{}, last: map[stamp.Life]contact{}}
}

var errNoSecret = errors.New("quorate-region-secret is not set: set the same secret in all regions")

// dial opens an authenticated link to whichever region listens at addr.
func (ls *links) dial(ctx context.Context, addr string) (*link, error) {
	secret := ls.opt.Config.Current().Region.Secret
	if secret == "" {
		return nil, errNoSecret
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: stallTimeout / 3, Interval: stallTimeout / 3, Count: 3}}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	if host := simulated.At(ls.opt.Config.Current().DataPath()); host != nil {
		dial = host.Dial
	}
	socket, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	l := &link{socket: socket, conn: socket, addr: addr}
	if secure := ls.opt.TLS(); secure != nil {
		l.conn = tls.Client(socket, secure)
	}
	l.client = respclient.New(l.conn, respclient.Limits{})
	if err := l.prove(ctx, secret); err != nil {
		l.close()
		return nil, fmt.Errorf("%s: %w%s", addr, err, l.tlsHint(err))
	}
	if own, ok := socket.LocalAddr().(*net.TCPAddr); ok {
		ls.mu.Lock()
		if ls.ownIP == nil || !own.IP.IsLoopback() {
			ls.ownIP = own.IP
		}
		ls.mu.Unlock()
	}
	return l, nil
}

// tlsHint returns advice for an error of a new connection if only one end may be using TLS.
func (l *link) tlsHint(err error) string {
	const setting = " (quorate-region-tls, or tls_mode in the manager)"
	secure, hasTLS := l.conn.(*tls.Conn)
	switch closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); {
	case hasTLS && !secure.ConnectionState().HandshakeComplete:
		return ": the TLS handshake failed; if the other region does not use TLS, enable it in all regions or in none" + setting
	case !hasTLS && closed:
		return ": the connection was closed; if the other region requires TLS, enable it here too" + setting
	}
	return ""
}

func (l *link) prove(ctx context.Context, secret string) (err error) {
	c := challenge{dialerNonce: newNonce()}
	if c.listenerNonce, err = l.ask(ctx, maxHandshakeReply, []byte("LINK"), []byte(linkVersion), c.dialerNonce); err != nil {
		return err
	}
	// A proof covers the nonces and the TLS channel binding without their lengths. A relay could
	// otherwise pass its own binding off as the end of a longer nonce.
	if len(c.listenerNonce) != nonceBytes {
		return errors.New("it is not a region: its reply is invalid")
	}
	if secure, is := l.conn.(*tls.Conn); is {
		if err := c.bind(new(secure.ConnectionState())); err != nil {
			return err
		}
	}
	answer, err := l.ask(ctx, maxHandshakeReply, []byte("LINK"), []byte(linkVersion), c.proof(secret, "caller"))
	if err != nil {
		return err
	}
	if len(answer) != sha256.Size+2 || !hmac.Equal(answer[:sha256.Size], c.proof(secret, "called")) {
		return errors.New("it does not have the same quorate-region-secret")
	}
	l.id = stamp.Life(binary.BigEndian.Uint16(answer[sha256.Size:]))
	return nil
}

// take returns a link to a region, which the caller must return with give. seeds are additional
// addresses to try.
func (ls *links) take(ctx context.Context, to *roster.Member, seeds []string) (*link, error) {
	ls.mu.Lock()
	for idle := ls.idle[to.ID]; len(idle) > 0; idle = ls.idle[to.ID] {
		l := idle[len(idle)-1]
		ls.idle[to.ID] = idle[:len(idle)-1]
		if !nonblock.Ended(l.socket) { // a write on a dead link would have an unknown outcome
			ls.mu.Unlock()
			return l, nil
		}
		l.close()
	}
	last := ls.last[to.ID]
	ls.mu.Unlock()
	addrs := addrsOf(to, seeds)
	first := slices.Index(addrs, last.addr)
	if last.refused || first < 0 {
		first++
	}
	return ls.dialAny(ctx, to, slices.Concat(addrs[first:], addrs[:first]))
}

// nextAddrAfter is the delay before the next address is dialed in parallel.
const nextAddrAfter = 300 * time.Millisecond

func (ls *links) dialAny(ctx context.Context, to *roster.Member, addrs []string) (*link, error) {
	type result struct {
		addr string
		l    *link
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, problem := make(chan result), errors.New("no address of it is known")
	try := func(addr string) {
		l, err := ls.dial(ctx, addr)
		if err == nil && l.id != to.ID {
			l.close()
			l, err = nil, fmt.Errorf("%s is not a node of region %s", addr, to.Name)
		}
		select {
		case results <- result{addr, l, err}:
		case <-ctx.Done():
			if l != nil {
				l.close()
			}
		}
	}
	for begun, failed := 0, 0; failed < len(addrs); {
		var next <-chan time.Time
		if begun < len(addrs) {
			go try(addrs[begun]) // Ends with ctx, which ends here.
			begun, next = begun+1, time.After(nextAddrAfter)
		}
		select {
		case r := <-results:
			if r.err == nil {
				r.l.pool = &ls.open
				ls.open.Store(r.l, nil)
				ls.mu.Lock()
				ls.last[to.ID] = contact{addr: r.addr}
				ls.mu.Unlock()
				return r.l, nil
			}
			if failed++; failed == 1 {
				problem = r.err
			}
		case <-next:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, problem
}

// give returns a link to the pool. If it is broken, the idle links to the same address probably are
// too, so they are closed. The same applies after a refusal: a node that was removed from its region,
// or is cut off from it, still accepts links but refuses every request.
func (ls *links) give(l *link) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l.refused {
		if l.close(); ls.last[l.id].addr == l.addr {
			ls.last[l.id] = contact{addr: l.addr, refused: true}
		}
	}
	idle := slices.DeleteFunc(ls.idle[l.id], func(other *link) bool {
		if l.broken && other.addr == l.addr || time.Since(other.idleSince) > idleFor {
			other.close()
		}
		return other.broken
	})
	if l.broken || ls.closed || len(idle) >= idleLinks {
		l.close()
	} else {
		l.idleSince, l.noReplyTimeout, l.timeout, idle = time.Now(), false, 0, append(idle, l)
	}
	ls.idle[l.id] = idle
}

// call sends one request to a region.
func (ls *links) call(ctx context.Context, to *roster.Member, seeds []string, kind string, request []byte) ([]byte, error) {
	l, err := ls.take(ctx, to, seeds)
	if err != nil {
		return nil, err
	}
	defer ls.give(l)
	return l.call(ctx, kind, request)
}

// at returns a function that queries the replication state of another region's shards (ask.go).
func (ls *links) at(to *roster.Member, seeds []string) asker {
	return func(ctx context.Context, slot uint16, question []byte) ([]byte, error) {
		return ls.call(ctx, to, seeds, callAsk, append(binary.BigEndian.AppendUint16(nil, slot), question...))
	}
}

// forget closes the idle links to a region, or to all regions if id is 0.
func (ls *links) forget(id stamp.Life) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for of, idle := range ls.idle {
		if id == 0 || of == id {
			for _, l := range idle {
				l.close()
			}
			delete(ls.idle, of)
		}
	}
}

func (ls *links) close() {
	ls.mu.Lock()
	ls.closed = true
	ls.mu.Unlock()
	ls.forget(0)
}
