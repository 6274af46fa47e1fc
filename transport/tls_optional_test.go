package transport

import (
	"bufio"
	"crypto/tls"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
)

// TestEitherOnOnePort: each client speaks as it likes where that is allowed, and who is there stays when the port changes.
func TestEitherOnOnePort(t *testing.T) {
	s := newSecureServer(t, certs.Policy{AuthClients: "no"}, false)
	var how atomic.Value
	how.Store(NoTLS)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.start(ListenEither(l, func() (*TLS, string) { return s.tls, how.Load().(string) }))
	plain := func() *client { return dial(t, l.Addr().String()) }
	secure := func() (*client, error) {
		c, err := tls.DialWithDialer(&net.Dialer{Timeout: 10 * time.Second}, "tcp", l.Addr().String(), s.client)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(20 * time.Second))
		return &client{t, c, bufio.NewReader(c)}, nil
	}
	first := plain()
	first.do("set k 1", "+OK\r\n")
	if _, err := secure(); err == nil {
		t.Error("there is TLS already")
	}
	how.Store(OptionalTLS)
	silent := plain() // it has nothing to say yet
	second, err := secure()
	if err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("x", 300_000)
	for _, c := range []*client{first, plain(), second} {
		c.do("get k", "$1\r\n1\r\n")
		c.send("set large " + large[:60_000])
		c.want("+OK\r\n")
		c.do("strlen large", ":60000\r\n")
	}
	waitFor(t, "the silent client is a session", func() bool { return s.Stats().Connected >= 4 })
	how.Store(OnlyTLS)
	for _, c := range []*client{first, silent, second} {
		c.do("get k", "$1\r\n1\r\n")
	}
	late := plain()
	late.send("get k")
	late.closed()
	third, err := secure()
	if err != nil {
		t.Fatal(err)
	}
	third.do("get k", "$1\r\n1\r\n")
	// Half a handshake and a connection that ends at once do no harm.
	how.Store(OptionalTLS)
	half := plain()
	if _, err := half.Write([]byte{22, 3, 1}); err != nil {
		t.Fatal(err)
	}
	half.Close()
	plain().Close()
	plain().do("get k", "$1\r\n1\r\n")
}
