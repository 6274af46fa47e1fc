package transport

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/fsm"
)

// TestRetire: all clients go, each with the replies to the commands that have arrived, and new ones are served.
func TestRetire(t *testing.T) {
	s, g, addr := plainServer(t)
	idle, waits, hears, writes := dial(t, addr), dial(t, addr), dial(t, addr), dial(t, addr)
	idle.do("PING", "+PONG\r\n")
	hears.do("SUBSCRIBE a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
	waits.send("BLPOP k 0", "PING")
	waiting(t, s, 1)
	g.gate = make(chan struct{})
	writes.send("SET a 1", "CLIENT SETNAME x", "SET a 2")
	eventually(t, "a write is under way", func() bool { return g.waiting.Load() == 1 })
	s.Retire()
	close(g.gate)
	idle.closed()
	hears.closed()
	waits.closed()
	writes.want("+OK\r\n+OK\r\n+OK\r\n")
	writes.closed()
	dial(t, addr).do("GET a", "$1\r\n2\r\n")
}

// TestDisconnectDeliversReply disconnects a subscriber that has missed messages while its write runs.
func TestDisconnectDeliversReply(t *testing.T) {
	s, g, addr := plainServer(t)
	c := dial(t, addr)
	c.send("HELLO 3", "SUBSCRIBE a")
	c.value()
	c.value()
	g.gate = make(chan struct{})
	c.send("INCR n")
	eventually(t, "the write is under way", func() bool { return g.waiting.Load() == 1 })
	ListenersOf(s).Disconnect("test")
	ListenersOf(s).Deliver(false, []byte("a"), []byte("after the gap"))
	close(g.gate)
	c.want(":1\r\n")
	c.closed()
}

// TestRetireBetweenParts retires a client between two parts of a pipeline. It would repeat the first
// part if it got no reply to the second.
func TestRetireBetweenParts(t *testing.T) {
	allowSlowParts(t)
	s, _, addr := plainServer(t)
	c, idle := dial(t, addr), dial(t, addr)
	idle.do("PING", "+PONG\r\n")
	c.do(largePart, "+OK\r\n")
	s.Retire()
	idle.closed()
	c.do("INCR n", ":1\r\n")
	c.closed()
}

// TestRetireAtEndOfHandshake calls Retire after the last read of a TLS handshake. With TLS 1.2, that
// is when the server creates the session ticket.
func TestRetireAtEndOfHandshake(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	pair, err := tls.X509KeyPair(s.ca.Issue("server", certtest.Leaf{}))
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, MaxVersion: tls.VersionTLS12}
	config.WrapSession = func(tls.ConnectionState, *tls.SessionState) ([]byte, error) {
		s.Retire()
		return []byte("ticket"), nil
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.start(ListenTLS(l, func() *TLS { return &TLS{Config: config} }))
	s.addr, s.client.ClientSessionCache = l.Addr().String(), tls.NewLRUClientSessionCache(1)
	c := s.dialTLS(t, "")
	_, _ = c.Write([]byte("PING\r\n")) // fails if the server has already closed the connection
	if reply, err := c.r.ReadString('\n'); err == nil {
		t.Errorf("the retired session replied %q", reply)
	}
	waitFor(t, "the session ends", func() bool { return s.sessions.users() == 0 })
}

// TestDemotedClosesWithoutError sends a write to a former primary that has yet to retire its clients.
func TestDemotedClosesWithoutError(t *testing.T) {
	var role atomic.Uint32
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Role: func() Role { return Role(role.Load()) }})
	c := dial(t, addr)
	c.do("SET a 1", "+OK\r\n")
	role.Store(uint32(IsReplica | RefusesWrites | Demoted))
	c.send("GET a", "SET a 2", "GET a")
	c.want("$1\r\n1\r\n+OK\r\n$1\r\n2\r\n")
	c.closed()
	dial(t, addr).do("SET a 2", "-READONLY") // This client has not been promised a primary.
}
