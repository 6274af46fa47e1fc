package admin

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// elsewhere is a listener whose connections come from another machine.
type elsewhere struct{ net.Listener }

func (l elsewhere) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return stranger{c}, nil
}

type stranger struct{ net.Conn }

func (stranger) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 86, 0, 2), Port: 5} }

// testPages are pages with addresses for readers on this machine and on others.
type testPages struct {
	*Pages
	here, there string
	cfg         *config.Config
	served      chan error
}

func startPages(t *testing.T, tls func() *tls.Config, settings ...string) *testPages {
	t.Helper()
	cfg, err := config.Load(config.Invocation{Options: strings.Join(settings, "\n")}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	a := &Admin{Config: cfg}
	users := security.NewUsers(transport.SecurityCommands(transport.NewTable(a.Commands()...)))
	p := &testPages{cfg: cfg, served: make(chan error, 2), Pages: a.Pages(PagesOptions{Users: users, TLS: tls, Logger: hclog.NewNullLogger(),
		Figures: metrics.New(func() []metrics.GroupFigures { return nil }, func() metrics.ServerFigures { return metrics.ServerFigures{Clients: 7} })})}
	for _, addr := range []*string{&p.here, &p.there} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		*addr = l.Addr().String()
		if addr == &p.there {
			l = elsewhere{l}
		}
		// Ends when the pages close.
		go func() { p.served <- p.Serve(l) }()
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		for range 2 {
			if err := <-p.served; err != nil {
				t.Error(err)
			}
		}
	})
	return p
}

// get returns status and text of a page. who is "name:password" or "".
func get(t *testing.T, url, who string) (int, string) {
	t.Helper()
	r, err := http.NewRequest("GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if name, password, ok := strings.Cut(who, ":"); ok {
		r.SetBasicAuth(name, password)
	}
	c := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	answer, err := c.Do(r)
	if err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	if challenge := answer.Header.Get("WWW-Authenticate"); (answer.StatusCode == 401) != strings.HasPrefix(challenge, "Basic ") {
		t.Errorf("%s: status %d with the challenge %q", url, answer.StatusCode, challenge)
	}
	return answer.StatusCode, string(text)
}

// TestPagesAccess: who may read the figures.
func TestPagesAccess(t *testing.T) {
	p := startPages(t, nil)
	expect := func(addr, page, who string, status int, want string) {
		t.Helper()
		if got, text := get(t, "http://"+addr+page, who); got != status || !strings.Contains(text, want) {
			t.Errorf("%s for %q: %d %.200q, want %d with %q", page, who, got, text, status, want)
		}
	}
	expect(p.here, "/metrics", "", 200, "\nquorate_clients 7\n")
	expect(p.there, "/metrics", "", 403, "protected-mode no")
	expect(p.there, "/metrics", "default:x", 403, "requirepass") // any password would be right
	for name, rules := range map[string]string{"default": "on resetpass >secret", "scraper": "on >figures +info", "app": "on >app +@read ~*", "off": "off >off +info",
		"operator": "on >op +@all"} {
		if _, err := p.users.Set(name, strings.Fields(rules)); err != nil {
			t.Fatal(err)
		}
	}
	expect(p.here, "/metrics", "", 200, "quorate_clients 7\n")
	expect(p.here, "/metrics", "scraper:wrong", 200, "quorate_clients 7\n")
	for _, who := range []string{"scraper:figures", "default:secret", ":secret"} {
		expect(p.there, "/metrics", who, 200, "quorate_clients 7\n")
	}
	for _, who := range []string{"", "scraper:wrong", "scraper:", "nobody:figures", "off:off", "app:app", strings.Repeat("n", 5000) + ":x"} {
		expect(p.there, "/metrics", who, 401, "a user who may run INFO")
	}
	expect(p.there, "/debug/pprof/", "scraper:figures", 401, "a user who may run DEBUG")
	expect(p.there, "/debug/pprof/", "operator:op", 200, "goroutine")
	expect(p.there, "/nosuchpage", "", 404, "")

	var refused []string
	for _, e := range p.users.Log.Entries(-1) {
		refused = append(refused, fmt.Sprintf("%v %s %s %d", e.Reason, e.Object, e.Username[:min(8, len(e.Username))], e.Count))
		if !strings.Contains(e.Client, " addr=10.86.0.2:5 ") || len(e.Username) > maxLoggedName {
			t.Errorf("entry %+v", e)
		}
	}
	want := []string{fmt.Sprint(security.Command, " debug scraper 1"), fmt.Sprint(security.Auth, " GET /metrics nnnnnnnn 1"), fmt.Sprint(security.Command, " info app 1"),
		fmt.Sprint(security.Auth, " GET /metrics off 1"), fmt.Sprint(security.Auth, " GET /metrics nobody 1"), fmt.Sprint(security.Auth, " GET /metrics scraper 2")}
	if strings.Join(refused, "\n") != strings.Join(want, "\n") {
		t.Errorf("ACL LOG has\n%s\nwant\n%s", strings.Join(refused, "\n"), strings.Join(want, "\n"))
	}

	if err := p.cfg.Set([]string{"protected-mode", "no"}, true); err != nil {
		t.Fatal(err)
	}
	expect(p.there, "/metrics", "", 200, "quorate_clients 7\n")
	expect(p.there, "/debug/pprof/", "", 200, "goroutine")
}

// TestPagesHealth: everybody gets the status, and not everybody the reason.
func TestPagesHealth(t *testing.T) {
	for _, x := range []struct {
		reason  string
		mayKnow bool
		status  int
		want    string
	}{{"", true, 200, "ok\n"}, {"", false, 200, "ok\n"}, {"the disk is full", true, 503, "the disk is full\n"}, {"the disk is full", false, 503, "not available\n"}} {
		w := httptest.NewRecorder()
		p := probe{check: func(context.Context) error {
			if x.reason == "" {
				return nil
			}
			return errors.New(x.reason)
		}}
		if synctest.Test(t, func(*testing.T) { p.serve(w, x.mayKnow) }); w.Code != x.status || w.Body.String() != x.want {
			t.Errorf("%+v: %d %q", x, w.Code, w.Body)
		}
	}
}

// TestBlockedProbe checks that requests fail in time, and do not add up, while a check is blocked.
func TestBlockedProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started, unblock := make(chan struct{}, 3), make(chan error)
		defer close(unblock)
		p := probe{check: func(context.Context) error { started <- struct{}{}; return <-unblock }}
		for range cap(started) {
			w := httptest.NewRecorder()
			if p.serve(w, true); w.Code != 503 || len(started) != 1 {
				t.Errorf("status %d with %d checks", w.Code, len(started))
			}
		}
	})
}

// TestPagesRefuseInTime: the time of the refusal doesn't reveal whether the user exists.
func TestPagesRefuseInTime(t *testing.T) {
	p := startPages(t, nil)
	if _, err := p.users.Set("default", []string{"resetpass", ">secret"}); err != nil {
		t.Fatal(err)
	}
	for _, who := range []string{"default:wrong", "nobody:wrong"} {
		begun := time.Now()
		if status, _ := get(t, "http://"+p.there+"/metrics", who); status != 401 || time.Since(begun) < authFailureDelay {
			t.Errorf("%s: %d after %v", who, status, time.Since(begun))
		}
	}
}

// selfSigned returns a certificate that has a common name only.
func selfSigned(t *testing.T, name string) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// TestPagesTLS: the port takes HTTP and HTTPS, and with port 0 only HTTPS from other machines.
func TestPagesTLS(t *testing.T) {
	cert, visitor := selfSigned(t, "server"), selfSigned(t, "scraper")
	cas := x509.NewCertPool()
	ca, err := x509.ParseCertificate(visitor.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	cas.AddCert(ca)
	conf := &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: cas}
	for _, port := range []string{"6379", "0"} {
		p := startPages(t, func() *tls.Config { return conf }, "port "+port, "tls-auth-clients-user CN")
		for name, rules := range map[string]string{"default": "resetpass >secret", "scraper": "on >x +info"} {
			if _, err := p.users.Set(name, strings.Fields(rules)); err != nil {
				t.Fatal(err)
			}
		}
		inClear := 200
		if port == "0" {
			inClear = 403
		}
		for url, want := range map[string]int{"http://" + p.here: 200, "https://" + p.here: 200, "http://" + p.there: inClear, "https://" + p.there: 200} {
			if status, text := get(t, url+"/metrics", "default:secret"); status != want {
				t.Errorf("port %s, %s: %d %.100s, want %d", port, url, status, text, want)
			}
		}
		// A certificate makes a reader the user whom it names, as it does clients.
		c := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{visitor}}}}
		for page, want := range map[string]int{"/metrics": 200, "/debug/pprof/": 401} {
			answer, err := c.Get("https://" + p.there + page)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			if answer.StatusCode != want {
				t.Errorf("%s with a certificate: %d, want %d", page, answer.StatusCode, want)
			}
		}
	}
}

// TestPagesCrowded: connections that say nothing keep nobody out, and the server closes with them.
func TestPagesCrowded(t *testing.T) {
	p := startPages(t, func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{selfSigned(t, "server")}} })
	if _, err := p.users.Set("default", []string{"resetpass", ">secret"}); err != nil {
		t.Fatal(err)
	}
	var silent []net.Conn
	for i := range 3 * maxHTTPConns {
		c, err := net.Dial("tcp", p.there)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
		// Some begin a handshake or a header and don't go on.
		if _, err := c.Write([]byte([]string{"", "\x16\x03\x01", "GET /metrics HTTP/1.1\r\nX: "}[i%3])); err != nil {
			t.Fatal(err)
		}
	}
	if status, _ := get(t, "http://"+p.there+"/metrics", "default:secret"); status != 200 {
		t.Errorf("from elsewhere: %d", status)
	}
	if status, _ := get(t, "https://"+p.here+"/metrics", ""); status != 200 {
		t.Errorf("from this machine: %d", status)
	}
	p.mu.Lock()
	if n := len(p.open); n > 3*maxHTTPConns { // a third is in a handshake
		t.Errorf("%d connections are open", n)
	}
	p.mu.Unlock()
	if err := silent[0].SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := silent[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest connection: %v", err)
	}
}

// TestPagesBadRequests: what isn't HTTP, and headers without end, are answered or dropped.
func TestPagesBadRequests(t *testing.T) {
	p := startPages(t, nil)
	for _, x := range []struct{ sent, want string }{
		{"*1\r\n$4\r\nPING\r\n", "HTTP/1.1 400 "},
		{"\x16\x03\x01\x00\x05hello\r\n\r\n", "HTTP/1.1 400 "}, // no certificates, no TLS
		{"GET /metrics HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 30<<10) + "\r\n\r\n", "HTTP/1.1 431 "},
		{"GET /metrics HTTP/1.1\r\nHost: x\r\nAuthorization: Basic !!!\r\n\r\n", "HTTP/1.1 403 "},
		{"POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\nx", "HTTP/1.1 405 "},
	} {
		c, err := net.Dial("tcp", p.there)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, x.sent); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.HasPrefix(line, x.want) {
			t.Errorf("%.30q: %q %v, want %s", x.sent, line, err, x.want)
		}
	}
}
