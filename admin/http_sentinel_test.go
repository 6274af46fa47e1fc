package admin

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/transport"
)

// severalNodes configures one of three nodes in plain mode.
const severalNodes = "quorate-initial-nodes 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003"

// line sends a request and returns the first line of the reply, or the error text.
func line(t *testing.T, c net.Conn, send string) string {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.WriteString(c, send); err != nil {
		return err.Error()
	}
	var text []byte
	for b := make([]byte, 1); b[0] != '\n'; text = append(text, b[0]) {
		// Do not read past the line.
		if _, err := c.Read(b); err != nil {
			return err.Error()
		}
	}
	return strings.TrimSpace(string(text))
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestSentinelPort checks that one port serves both Sentinel clients and HTTP clients.
func TestSentinelPort(t *testing.T) {
	p := startPages(t, nil, severalNodes)
	expect := func(addr, send, want string) {
		t.Helper()
		if got := line(t, dial(t, addr), send); !strings.HasPrefix(got, want) {
			t.Errorf("%q is answered by %q, want %q", send, got, want)
		}
	}
	for send, want := range map[string]string{
		// Looks like HEAD.
		"*1\r\n$4\r\nPING\r\n": "+PONG", "PING\r\n": "+PONG", "ping\r\n": "+PONG", "HELLO\r\n": "HTTP/1.1 400",
		"*2\r\n$3\r\nGET\r\n$1\r\na\r\n":  "-ERR unknown command 'GET', with args beginning with: 'a'",
		"*1\r\n$8\r\nSHUTDOWN\r\n":        "-ERR unknown command 'SHUTDOWN'",
		"*2\r\n$4\r\nAUTH\r\n$1\r\nx\r\n": "-ERR AUTH <password> called without any password configured for the default user.",
		"GET /nothing HTTP/1.0\r\n\r\n":   "HTTP/1.0 404", "PUT /metrics HTTP/1.0\r\n\r\n": "HTTP/1.0 405",
		"*1\r\n$70000\r\n": "-ERR Protocol error: invalid bulk length",
	} {
		expect(p.here, send, want)
	}
	if status, text := get(t, "http://"+p.here+"/metrics", ""); status != 200 || !strings.Contains(text, "quorate_clients 7\n") {
		t.Errorf("the figures: %d %.200q", status, text)
	}

	// Access control is the same as on the client port.
	expect(p.there, "*1\r\n$4\r\nPING\r\n", "-DENIED ")
	if _, err := p.users.Set("default", []string{"on", "resetpass", ">secret"}); err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{p.here, p.there} {
		expect(addr, "*1\r\n$4\r\nPING\r\n", "-NOAUTH ")
		expect(addr, "*2\r\n$4\r\nAUTH\r\n$5\r\nwrong\r\n", "-WRONGPASS ")
		c := dial(t, addr)
		if got := line(t, c, "*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n"); got != "+OK" {
			t.Errorf("AUTH: %q", got)
		}
		if got := line(t, c, "*1\r\n$4\r\nPING\r\n"); got != "+PONG" {
			t.Errorf("PING after AUTH: %q", got)
		}
	}
}

// TestSentinelPortTLS checks that both protocols work over TLS.
func TestSentinelPortTLS(t *testing.T) {
	cert := selfSigned(t, "pages")
	p := startPages(t, func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{cert}} }, severalNodes)
	c, err := tls.Dial("tcp", p.here, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		if got := line(t, c, "*1\r\n$4\r\nPING\r\n"); got != "+PONG" {
			t.Errorf("PING: %q", got)
		}
	}
	if status, _ := get(t, "https://"+p.here+"/metrics", ""); status != 200 {
		t.Errorf("the figures: %d", status)
	}
}

// TestSentinelNamesOfValkey checks Valkey's aliases of the subcommands.
func TestSentinelNamesOfValkey(t *testing.T) {
	p := startPages(t, nil, severalNodes)
	for _, names := range [][2]string{{"MASTERS", "PRIMARIES"}, {"MASTER m", "PRIMARY m"}, {"GET-MASTER-ADDR-BY-NAME m", "GET-PRIMARY-ADDR-BY-NAME m"},
		{"IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *", "IS-PRIMARY-DOWN-BY-ADDR 127.0.0.1 1 0 *"}} {
		old, now := line(t, dial(t, p.here), "SENTINEL "+names[0]+"\r\n"), line(t, dial(t, p.here), "SENTINEL "+names[1]+"\r\n")
		if old != now || strings.HasPrefix(now, "-ERR") {
			t.Errorf("%s: %q, %s: %q", names[0], old, names[1], now)
		}
	}
	if got := line(t, dial(t, p.here), "SENTINEL FAILOVER m nonsense\r\n"); got != "-ERR syntax error" {
		t.Errorf("FAILOVER with nonsense: %q", got)
	}
}

// TestSentinelPortStorm checks that many slow, concurrent TLS handshakes all succeed.
func TestSentinelPortStorm(t *testing.T) {
	cert := selfSigned(t, "pages")
	p := startPages(t, func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{cert}} }, severalNodes)
	var all []net.Conn
	for range 3 * maxHTTPConns {
		c := dial(t, p.here)
		if _, err := c.Write([]byte{tlsHandshakeByte}); err != nil {
			// The rest follows when all are connected.
			t.Fatal(err)
		}
		all = append(all, c)
		poll.NoError(t, 20*time.Second, "all clients are in a handshake", func() error {
			p.mu.Lock()
			n := 0
			for _, k := range p.open {
				if k.handshaking {
					n++
				}
			}
			p.mu.Unlock()
			if n != len(all) {
				return fmt.Errorf("%d of %d are in a handshake", n, len(all))
			}
			return nil
		})
	}
	for i, c := range all {
		secure := tls.Client(&begun{Conn: c}, &tls.Config{InsecureSkipVerify: true})
		if got := line(t, secure, "*1\r\n$4\r\nPING\r\n"); got != "+PONG" {
			t.Fatalf("client %d: %q", i, got)
		}
	}
}

// begun is a connection whose first byte has already been written.
type begun struct {
	net.Conn
	on bool
}

func (b *begun) Write(p []byte) (int, error) {
	if b.on {
		return b.Conn.Write(p)
	}
	b.on = true
	n, err := b.Conn.Write(p[1:])
	return n + 1, err
}

// TestSentinelPlaces checks that subscribers do not count toward the HTTP connection limit.
func TestSentinelPlaces(t *testing.T) {
	p := startPages(t, nil, severalNodes)
	first := dial(t, p.here)
	for i := range 2 * maxHTTPConns {
		c := first
		if i > 0 {
			c = dial(t, p.here)
		}
		if got := line(t, c, "*2\r\n$9\r\nSUBSCRIBE\r\n$1\r\nx\r\n"); got != "*3" {
			t.Fatalf("client %d: %q", i, got)
		}
	}
	for range 2 * maxHTTPConns {
		if status, _ := get(t, "http://"+p.here+"/metrics", ""); status != 200 {
			t.Fatalf("the figures: %d", status)
		}
	}
	for _, s := range p.sentinel.servers {
		s.Publish([]byte("x"), []byte("y"))
	}
	_ = first.SetReadDeadline(time.Now().Add(20 * time.Second))
	text := make([]byte, 0, 200)
	for !strings.HasSuffix(string(text), "$1\r\ny\r\n") {
		var b [100]byte
		n, err := first.Read(b[:])
		if err != nil {
			t.Fatalf("the first client has %q: %v", text, err)
		}
		text = append(text, b[:n]...)
	}
}

// TestOtherModesServePagesOnly checks that single nodes and cluster nodes are not Sentinels.
func TestOtherModesServePagesOnly(t *testing.T) {
	for _, settings := range []string{"", "cluster-enabled yes\n" + severalNodes} {
		p := startPages(t, nil, settings)
		if got := line(t, dial(t, p.here), "*1\r\n$4\r\nPING\r\n"); !strings.HasPrefix(got, "HTTP/1.1 400") {
			t.Errorf("%q: %q", settings, got)
		}
		if slices.ContainsFunc(p.admin.Commands(), func(c *transport.Command) bool { return c.Name == "SENTINEL" }) {
			t.Errorf("%q: there is a command SENTINEL", settings)
		}
	}
}
