package transport

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/poll"
)

// secureServer is plainServer with a second address, for clients with TLS.
type secureServer struct {
	*Server
	group       *fakeGroup
	plain, addr string
	client      *tls.Config // without a certificate
	dir         string
	ca          *certtest.CA
	log         *syncBuffer
	tls         *TLS
}

// syncBuffer is a log that a test reads.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

func newSecureServer(t testing.TB, p certs.Policy, byName bool) *secureServer {
	t.Helper()
	s := &secureServer{group: newFakeGroup(fsm.Options{}), dir: t.TempDir(), ca: certtest.NewCA("ca", certtest.Leaf{}), log: &syncBuffer{}}
	if err := errors.Join(s.ca.Write(s.dir), s.ca.IssueTo(s.dir, "server", certtest.Leaf{})); err != nil {
		t.Fatal(err)
	}
	trust := certs.Trust{File: filepath.Join(s.dir, "ca.crt")}
	files, err := certs.Open(certs.Options{Trust: trust,
		Server: certs.Identity{CertFile: filepath.Join(s.dir, "server.crt"), KeyFile: filepath.Join(s.dir, "server.key")}})
	if err != nil {
		t.Fatal(err)
	}
	config, err := files.Config(p)
	if err != nil {
		t.Fatal(err)
	}
	s.client = certs.ClientOf(nil, files.CAs(), "")
	s.Server, s.plain = startServer(t, Options{Router: plainRouter{s.group}, Logger: hclog.New(&hclog.LoggerOptions{Output: s.log}),
		TargetTLS: func() *tls.Config { return s.client }})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr = l.Addr().String()
	s.tls = &TLS{Config: config, UserByName: byName}
	s.start(ListenTLS(l, func() *TLS { return s.tls }))
	return s
}

// dialTLS connects with the certificate of that name, which is made; "": without one.
func (s *secureServer) dialTLS(t testing.TB, name string) *client {
	t.Helper()
	config := s.client
	if name != "" {
		cert, key := s.ca.Issue(name, certtest.Leaf{})
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		config = s.client.Clone()
		config.Certificates = []tls.Certificate{pair}
	}
	c, err := tls.Dial("tcp", s.addr, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(20 * time.Second))
	return &client{t, c, bufio.NewReader(c)}
}

func waitFor(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll.True(t, 20*time.Second, what, ok)
}

// TestTLSSession does over TLS what depends on how a session reads and writes.
func TestTLSSession(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	c := s.dialTLS(t, "")
	c.do("SET k v", "+OK\r\n")

	// A pipeline in many records, and one in a few large ones, with replies to match.
	const n = 3000
	for range n {
		c.send("GET k")
	}
	c.want(strings.Repeat("$1\r\nv\r\n", n))
	large := strings.Repeat("x", 100_000)
	go func() {
		for range 20 {
			fmt.Fprintf(c, "*3\r\n$3\r\nSET\r\n$1\r\nl\r\n$%d\r\n%s\r\n*2\r\n$3\r\nGET\r\n$1\r\nl\r\n", len(large), large)
		}
	}()
	c.want(strings.Repeat(fmt.Sprintf("+OK\r\n$%d\r\n%s\r\n", len(large), large), 20))

	// A command in two records.
	c.Write([]byte("*2\r\n$3\r\nGE"))
	c.Write([]byte("T\r\n$1\r\nk\r\n"))
	c.want("$1\r\nv\r\n")

	// Messages for one that waits, and one that is woken by a deadline meanwhile.
	sub, pub := s.dialTLS(t, ""), s.dialTLS(t, "")
	sub.do("SUBSCRIBE ch", "*3\r\n$9\r\nsubscribe\r\n$2\r\nch\r\n:1\r\n")
	for range 3 {
		pub.do("PUBLISH ch hello", ":1\r\n")
		sub.want("*3\r\n$7\r\nmessage\r\n$2\r\nch\r\n$5\r\nhello\r\n")
		for _, each := range s.sessions.all() {
			each.conn.SetReadDeadline(time.Unix(1, 0))
		}
	}
	c.do("GET k", "$1\r\nv\r\n")

	// A command that blocks, and is served or interrupted.
	c.send("BLPOP q 0")
	waitFor(t, "it blocks", func() bool { return s.Stats().Blocked == 1 })
	pub.do("RPUSH q a", ":1\r\n")
	c.want("*2\r\n$1\r\nq\r\n$1\r\na\r\n")
	c.do("BLPOP q 0.01", "*-1\r\n")
	c.do("GET k", "$1\r\nv\r\n")

	// Closed by others: the end comes as TLS says it, not as if it had been cut off.
	victim := s.dialTLS(t, "")
	victim.do("CLIENT SETNAME victim", "+OK\r\n")
	pub.do("CLIENT KILL ADDR "+victim.LocalAddr().String(), ":1\r\n")
	if b, err := io.ReadAll(victim.r); len(b) > 0 || err != nil {
		t.Errorf("after CLIENT KILL: %q, %v", b, err)
	}
	c.do("QUIT", "+OK\r\n")
	c.closed()
}

// TestTLSKillWhileWriting: who doesn't read holds up nobody who closes his connection.
func TestTLSKillWhileWriting(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	c := s.dialTLS(t, "")
	large := strings.Repeat("x", 8<<20)
	fmt.Fprintf(c, "*3\r\n$3\r\nSET\r\n$1\r\nl\r\n$%d\r\n%s\r\n", len(large), large)
	c.want("+OK\r\n")
	for range 4 {
		c.send("GET l")
	}
	waitFor(t, "a write that waits", func() bool {
		all := s.sessions.all()
		since := all[0].out.queue.writing.Load()
		return since != 0 && monotonic.Since(since) > 50*time.Millisecond
	})
	start := time.Now()
	s.sessions.all()[0].kill()
	waitFor(t, "the session ends", func() bool { return s.sessions.users() == 0 })
	if took := time.Since(start); took > 2*time.Second {
		flaky.Errorf(t, "it took %v", took)
	}
}

// TestTLSWrongPort: who speaks TLS to the plain port, and the other way round, gets an end.
func TestTLSWrongPort(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	c := dial(t, s.addr)
	c.send("PING")
	c.closed()
	waitFor(t, "the log says why", func() bool { return strings.Contains(s.log.String(), "does not use TLS") })

	raw := dial(t, s.plain)
	if err := tls.Client(raw.Conn, s.client).Handshake(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("TLS on the plain port: %v", err)
	}
	d := dial(t, s.plain)
	d.do("PING", "+PONG\r\n")
}

// TestTLSUsers: a certificate's name makes its client a user, if he is there and on.
func TestTLSUsers(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "optional"}, true)
	for name, rules := range map[string][]string{"ann": {"on", "+ping"}, "off": {"off", "+ping"}, "default": {">secret"}} {
		if _, err := s.Users().Set(name, rules); err != nil {
			t.Fatal(err)
		}
	}
	s.dialTLS(t, "ann").do("PING", "+PONG\r\n")
	s.dialTLS(t, "ann").do("GET k", "-NOPERM this user has no permissions to run the 'get' command\r\n")
	for _, name := range []string{"off", "nobody", ""} {
		s.dialTLS(t, name).do("PING", "-NOAUTH Authentication required.\r\n")
	}
}

// TestStoppedHandshakes: a thousand clients that stop half way, and more, disturb nobody.
func TestStoppedHandshakes(t *testing.T) {
	usual := handshakeIdle
	handshakeIdle = 5 * time.Second
	t.Cleanup(func() { handshakeIdle = usual }) // when the server has closed
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	s.Limits().MaxClients.Store(200) // of which a hundred may be in a handshake
	served := s.dialTLS(t, "")
	served.do("PING", "+PONG\r\n")
	var open []net.Conn
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	slowest := time.Duration(0)
	for i := range 1000 {
		c, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		c.Write([]byte{22, 3, 1, 1}) // the beginning of a record
		open = append(open, c)
		if i%50 == 0 {
			start := time.Now()
			served.do("PING", "+PONG\r\n")
			slowest = max(slowest, time.Since(start))
		}
	}
	// Those that had to go may still be on their way out.
	waitFor(t, "a hundred are left in their handshake", func() bool { return s.sessions.users() <= 101 })
	// There is room again long before they run out of time.
	start := time.Now()
	waitFor(t, "a client gets in", func() bool {
		c, err := tls.Dial("tcp", s.addr, s.client)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	t.Logf("another client gets in after %v", time.Since(start))
	for range 20 {
		s.dialTLS(t, "").do("PING", "+PONG\r\n")
	}
	t.Logf("slowest PING: %v", slowest)
	waitFor(t, "those that have stopped end", func() bool { return s.sessions.users() <= 21 })
	lines := strings.Count(s.log.String(), "\n")
	if lines > 2*maxLoggedRefusals {
		t.Errorf("%d lines in the log", lines)
	}
}

// pausingConn is a client's socket that calls pause before one of its writes.
type pausingConn struct {
	net.Conn
	writesBefore int
	pause        func()
}

func (c *pausingConn) Write(b []byte) (int, error) {
	if c.writesBefore--; c.writesBefore == -1 {
		c.pause()
	}
	return c.Conn.Write(b)
}

// TestPausedHandshake checks that a handshake survives the janitor, which interrupts the reads of
// idle sessions so that they release their buffers.
func TestPausedHandshake(t *testing.T) {
	for _, test := range []struct {
		name         string
		optional     bool
		writesBefore int
	}{
		{"before the hello", false, 0},
		{"after the hello", false, 1},
		{"before the hello, optional TLS", true, 0},
		{"after the hello, optional TLS", true, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
			addr := s.addr
			if test.optional {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				addr = l.Addr().String()
				s.start(ListenEither(l, func() (*TLS, string) { return s.tls, OptionalTLS }))
			}
			socket, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer socket.Close()
			socket.SetDeadline(time.Now().Add(20 * time.Second))
			config := s.client.Clone()
			config.ServerName = "127.0.0.1"
			conn := tls.Client(&pausingConn{socket, test.writesBefore, func() {
				waitFor(t, "the server waits for the client", func() bool {
					return s.sessions.users() == 1 && (test.optional && test.writesBefore == 0 || s.awaitsHandshake())
				})
				s.tidy(time.Now().Add(2 * shrinkAfter))
			}}, config)
			(&client{t, conn, bufio.NewReader(conn)}).do("PING", "+PONG\r\n")
		})
	}
}

// awaitsHandshake reports whether the oldest handshake is waiting for input from its client.
func (s *secureServer) awaitsHandshake() bool {
	s.handshakes.mu.Lock()
	defer s.handshakes.mu.Unlock()
	first := s.handshakes.active.Front()
	return first != nil && first.Value.(*tlsHandshake).since.Load() > 0
}

// TestManyHandshakes: more clients than may be in a handshake come at the same time, and all get in.
func TestManyHandshakes(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	s.Limits().MaxClients.Store(110) // of which half may be in a handshake
	// On a busy machine, a client can pause for so long that it would be evicted.
	s.handshakes.mu.Lock()
	s.handshakes.stalls.note(time.Hour, time.Now().Add(time.Hour))
	s.handshakes.mu.Unlock()
	config := s.client.Clone()
	config.ServerName = "127.0.0.1"
	var wg sync.WaitGroup
	defer wg.Wait()
	queued := make(chan struct{})
	defer close(queued)
	for range 100 {
		wg.Go(func() {
			socket, err := net.Dial("tcp", s.addr)
			if err != nil {
				t.Error(err)
				return
			}
			c := tls.Client(&pausingConn{socket, 1, func() { <-queued }}, config)
			defer c.Close()
			if _, err = io.WriteString(c, "PING\r\n"); err == nil {
				_, err = io.ReadFull(c, make([]byte, 7))
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	waitFor(t, "the clients beyond the limit are queued", func() bool {
		s.handshakes.mu.Lock()
		defer s.handshakes.mu.Unlock()
		return s.handshakes.waiting.Len() == 100-110/2
	})
}

// TestStalls: a client has to make room when it takes much longer than others did lately.
func TestStalls(t *testing.T) {
	var s stalls
	now := time.Now()
	want := func(what string, hello, answer time.Duration) {
		t.Helper()
		if h, a := s.timeout(false, now), s.timeout(true, now); h != hello || a != answer {
			t.Errorf("%s: %v and %v, want %v and %v", what, h, a, hello, answer)
		}
	}
	want("nobody has got through", helloStall, answerStall)
	s.note(3*time.Second, now)
	want("a busy one has", 12*time.Second, 12*time.Second)
	now = now.Add(stallWindow + 1)
	s.note(time.Second, now)
	want("a while ago", 12*time.Second, 12*time.Second)
	now = now.Add(stallWindow + 1)
	want("the busy one is forgotten", 4*time.Second, answerStall)
	now = now.Add(2*stallWindow + 1)
	want("all are", helloStall, answerStall)
}

// TestTurnsOfThoseThatAreFurther: who is nearly through computes first.
func TestTurnsOfThoseThatAreFurther(t *testing.T) {
	var all cpuLimiter
	most := max(1, runtime.GOMAXPROCS(0)/2)
	for range most {
		all.acquire(false)
	}
	order := make(chan string, 2)
	for i, who := range []string{"new", "further"} {
		go func() { // ends when it has had its turn
			all.acquire(who == "further")
			order <- who
			all.release()
		}()
		waitFor(t, who+" waits", func() bool {
			all.mu.Lock()
			defer all.mu.Unlock()
			return all.waiting[1-i].Len() == 1
		})
	}
	all.release()
	if first, second := <-order, <-order; first != "further" || second != "new" {
		t.Errorf("first %s, then %s", first, second)
	}
	for range most - 1 {
		all.release()
	}
	waitFor(t, "all turns are free", func() bool {
		all.mu.Lock()
		defer all.mu.Unlock()
		return all.taken == 0
	})
}

// TestCertificateRefused: the log says which client doesn't trust the server, whatever it speaks. OpenSSL refuses in plain text.
func TestCertificateRefused(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	const reason = "it rejected this server's certificate: unknown certificate authority"
	hello := &firstWrite{}
	_ = tls.Client(hello, s.client).Handshake() // fails: there is nobody
	c := dial(t, s.addr)
	c.Write(hello.b)
	if _, err := io.ReadFull(c.r, make([]byte, 5)); err != nil { // the server has answered
		t.Fatal(err)
	}
	c.Write([]byte{21, 3, 3, 0, 2, 2, 48})
	waitFor(t, "the log has the reason in plain text", func() bool { return strings.Contains(s.log.String(), reason) })

	stranger := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", MaxVersion: tls.VersionTLS12}
	if c, err := tls.Dial("tcp", s.addr, stranger); err == nil {
		c.Close()
		t.Fatal("it trusts the server")
	}
	waitFor(t, "and with TLS 1.2", func() bool { return strings.Count(s.log.String(), "it rejected this server's certificate: ") == 2 })
}

// firstWrite is a connection that keeps what is written, and then ends.
type firstWrite struct {
	net.Conn
	b []byte
}

func (w *firstWrite) Write(b []byte) (int, error) { w.b = append(w.b, b...); return len(b), nil }
func (w *firstWrite) Read([]byte) (int, error)    { return 0, io.EOF }

// TestHandshakeBytes: before the handshake a client can't have much kept.
func TestHandshakeBytes(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "yes"}, false)
	uris := make([]string, 3000)
	for i := range uris {
		uris[i] = fmt.Sprintf("host-%050d.example", i)
	}
	cert, key := s.ca.Issue("long", certtest.Leaf{Hosts: uris, Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	config := s.client.Clone()
	config.Certificates = []tls.Certificate{pair}
	c, err := tls.Dial("tcp", s.addr, config)
	if err == nil {
		c.SetDeadline(time.Now().Add(10 * time.Second))
		_, err = c.Read(make([]byte, 1))
		c.Close()
	}
	if err == nil {
		t.Error("a certificate of 200 KB was read")
	}
	waitFor(t, "the log says why", func() bool { return strings.Contains(s.log.String(), "too much") })
}

// TestRefusalsAreSummed: a storm of refusals takes few lines, and none is lost.
func TestRefusalsAreSummed(t *testing.T) {
	out := &syncBuffer{}
	log := hclog.New(&hclog.LoggerOptions{Output: out})
	var r refusals
	for i := range 1000 {
		r.note(log, "client", fmt.Sprintf("reason %d", i%20))
	}
	if n := strings.Count(out.String(), "\n"); n != maxLoggedRefusals {
		t.Errorf("%d lines", n)
	}
	r.mu.Lock()
	r.sumLocked(log)
	r.mu.Unlock()
	if text := out.String(); !strings.Contains(text, "number=990") || !strings.Contains(text, "490: other reasons; 50: reason 10;") {
		t.Error(text)
	}
}

// TestMigrateTLS moves a key to a server that speaks TLS.
func TestMigrateTLS(t *testing.T) {
	from := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	c := dial(t, from.plain)
	c.do("SET k v", "+OK\r\n")
	port := from.addr[strings.LastIndex(from.addr, ":")+1:]
	c.do("MIGRATE 127.0.0.1 "+port+" k 5 5000", "+OK\r\n")
	c.do("EXISTS k", ":0\r\n")
	c.do("SELECT 5", "+OK\r\n")
	c.do("GET k", "$1\r\nv\r\n")
	port = from.plain[strings.LastIndex(from.plain, ":")+1:]
	c.do("MIGRATE 127.0.0.1 "+port+" k 0 5000", "-IOERR error or timeout connecting to the client\r\n")
	c.do("GET k", "$1\r\nv\r\n")
}
