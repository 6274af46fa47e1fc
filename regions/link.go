package regions

import (
	"bufio"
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
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/regions/roster"
)

// A region is a client of the other's, at any of its nodes, so that it needs no port but the one for clients, and gets through what clients get through. Users
// are each region's own: both ends prove that they know the secret instead, the one that has connected first.
//
//	REGIONS LINK <version> <nonce>    -> the other's nonce
//	REGIONS LINK <version> <proof>    -> the other's proof, and its ID
//	REGIONS CALL <kind> <request>     -> the answer: see serve.go

const (
	linkVersion = "1"
	nonceBytes  = 24

	dialWithin = 4 * time.Second
	// silence is how long nothing may come or go while an answer is due. A slow link may take as long as it needs.
	silence = 15 * time.Second

	idleLinks   = 64 // to one region
	idleFor     = time.Minute
	mostUnknown = 1 << 10 // bytes of a reply from who hasn't proved anything
)

// challenge is what the proofs on one connection are made of.
type challenge struct {
	callers, calleds []byte // nonces
	binding          []byte // with TLS: something that only its two ends have, so that who stands between them can't pass proofs on (RFC 9266)
}

// bind adds a connection's TLS, if it has that.
func (c *challenge) bind(secured *tls.ConnectionState) (err error) {
	if secured != nil {
		c.binding, err = secured.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, sha256.Size)
	}
	return err
}

// proof is what one end says to show that it knows the secret.
func (c *challenge) proof(secret, end string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(slices.Concat([]byte("quorate regions "+end), c.callers, c.calleds, c.binding))
	return mac.Sum(nil)
}

func newNonce() []byte {
	b := make([]byte, nonceBytes)
	rand.Read(b)
	return b
}

// link is a connection with another region. One goroutine uses it at a time.
type link struct {
	socket, conn net.Conn // the second may have TLS
	in           *bufio.Reader
	id           stamp.Life    // of the region there; 0: it has none yet
	patient      bool          // the answer may take for ever
	timeout      time.Duration // replaces silence until the link is given back; 0: it does not
	broken       bool
	rested       time.Time
}

// refusal is an error that the other region has replied.
type refusal string

func (r refusal) Error() string { return string(r) }

// deadline returns the time by which the next bytes must have moved.
func (l *link) deadline() time.Time { return time.Now().Add(cmp.Or(l.timeout, silence)) }

// Read implements io.Reader.
func (l *link) Read(b []byte) (int, error) {
	deadline := l.deadline()
	if l.patient {
		deadline = time.Time{}
	}
	_ = l.conn.SetReadDeadline(deadline) // Read says what is wrong
	return l.conn.Read(b)
}

func (l *link) close() {
	l.broken = true
	_ = l.socket.Close() // nothing is on its way that anybody waits for
}

// ask sends REGIONS with more words, and returns the string that is replied, of so many bytes at the most.
func (l *link) ask(ctx context.Context, most int64, words ...[]byte) (reply []byte, err error) {
	stop := context.AfterFunc(ctx, func() { _ = l.socket.Close() }) // which ends what waits
	reply, err = l.exchange(most, words)
	if _, refused := errors.AsType[refusal](err); !stop() || err != nil && !refused {
		l.close()
	}
	return reply, err
}

func (l *link) exchange(most int64, words [][]byte) ([]byte, error) {
	b := redcon.AppendBulkString(redcon.AppendArray(nil, 1+len(words)), "REGIONS")
	for _, w := range words {
		b = redcon.AppendBulk(b, w)
	}
	for part := range slices.Chunk(b, 256<<10) {
		_ = l.conn.SetWriteDeadline(l.deadline()) // Write says what is wrong
		if _, err := l.conn.Write(part); err != nil {
			return nil, err
		}
	}
	line, err := l.in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	line = bytes.TrimRight(line, "\r\n")
	if text, is := bytes.CutPrefix(line, []byte("-")); is {
		return nil, refusal(bytes.TrimPrefix(text[:min(len(text), 300)], []byte("ERR ")))
	}
	size, err := strconv.ParseInt(string(bytes.TrimPrefix(line, []byte("$"))), 10, 64)
	if err != nil || size < 0 || size > most {
		return nil, fmt.Errorf("it is not a region: it replied %.40q", line)
	}
	reply := bytes.NewBuffer(make([]byte, 0, min(size, 4<<20)+2+bytes.MinRead)) // more as it comes
	if _, err := io.CopyN(reply, l.in, size+2); err != nil {
		return nil, err
	}
	return reply.Bytes()[:size], nil
}

// call sends a request of a kind.
func (l *link) call(ctx context.Context, kind string, request []byte) ([]byte, error) {
	return l.ask(ctx, 1<<40, []byte("CALL"), []byte(kind), request)
}

// links makes connections with other regions, and keeps those that aren't in use. Safe for concurrent use.
type links struct {
	opt Options

	mu     sync.Mutex
	idle   map[stamp.Life][]*link
	last   map[stamp.Life]string // the address at which a region has answered
	ownIP  net.IP                // from which this node has reached another region, if possible on another machine
	closed bool
}

func newLinks(o Options) *links {
	return &links{opt: o, idle: map[stamp.Life][]*link{}, last: map[stamp.Life]string{}}
}

var errNoSecret = errors.New("quorate-region-secret is not set: set the same secret in all regions")

// dial connects with whichever region is at an address.
func (ls *links) dial(ctx context.Context, addr string) (*link, error) {
	secret := ls.opt.Config.Current().Region.Secret
	if secret == "" {
		return nil, errNoSecret
	}
	ctx, cancel := context.WithTimeout(ctx, dialWithin)
	defer cancel()
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: silence / 3, Interval: silence / 3, Count: 3}}
	socket, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	l := &link{socket: socket, conn: socket}
	if secure := ls.opt.TLS(); secure != nil {
		l.conn = tls.Client(socket, secure)
	}
	l.in = bufio.NewReader(l)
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
	c := challenge{callers: newNonce()}
	if c.calleds, err = l.ask(ctx, mostUnknown, []byte("LINK"), []byte(linkVersion), c.callers); err != nil {
		return err
	}
	if len(c.calleds) != nonceBytes { // a longer one could stand in for the binding
		return errors.New("it is not a region: its reply is invalid")
	}
	if secure, is := l.conn.(*tls.Conn); is {
		if err := c.bind(new(secure.ConnectionState())); err != nil {
			return err
		}
	}
	answer, err := l.ask(ctx, mostUnknown, []byte("LINK"), []byte(linkVersion), c.proof(secret, "caller"))
	if err != nil {
		return err
	}
	if len(answer) != sha256.Size+2 || !hmac.Equal(answer[:sha256.Size], c.proof(secret, "called")) {
		return errors.New("it does not have the same quorate-region-secret")
	}
	l.id = stamp.Life(binary.BigEndian.Uint16(answer[sha256.Size:]))
	return nil
}

// take returns a link with a region, which is to be given back. seeds are more addresses at which it may be.
func (ls *links) take(ctx context.Context, to *roster.Member, seeds []string) (*link, error) {
	ls.mu.Lock()
	for idle := ls.idle[to.ID]; len(idle) > 0; idle = ls.idle[to.ID] {
		l := idle[len(idle)-1]
		ls.idle[to.ID] = idle[:len(idle)-1]
		if !nonblock.Ended(l.socket) { // a write that is sent in vain has an unknown outcome
			ls.mu.Unlock()
			return l, nil
		}
		l.close()
	}
	addrs := slices.Concat(to.Addrs, seeds)
	if i := slices.Index(addrs, ls.last[to.ID]); i > 0 {
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	ls.mu.Unlock()
	return ls.dialAny(ctx, to, addrs)
}

// nextAddrAfter is how long an address has before the next one is tried, too.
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
				ls.mu.Lock()
				ls.last[to.ID] = r.addr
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

// give takes a link back. If it has broken, so have probably the others with that region.
func (ls *links) give(l *link) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	idle := slices.DeleteFunc(ls.idle[l.id], func(other *link) bool {
		if l.broken && other.socket.RemoteAddr().String() == l.socket.RemoteAddr().String() || time.Since(other.rested) > idleFor {
			other.close()
		}
		return other.broken
	})
	if l.broken || ls.closed || len(idle) >= idleLinks {
		l.close()
	} else {
		l.rested, l.patient, l.timeout, idle = time.Now(), false, 0, append(idle, l)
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

// at asks another region.
func (ls *links) at(to *roster.Member, seeds []string) asker {
	return func(ctx context.Context, slot uint16, question []byte) ([]byte, error) {
		return ls.call(ctx, to, seeds, callAsk, append(binary.BigEndian.AppendUint16(nil, slot), question...))
	}
}

// forget closes the idle links with a region, or with 0 with all.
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
