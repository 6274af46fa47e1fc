package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/certs/certtest"
)

// files writes a CA and certificates of it to a directory and returns the options for them.
func files(t testing.TB, ca *certtest.CA) (dir string, o Options) {
	t.Helper()
	dir = t.TempDir()
	if err := errors.Join(ca.Write(dir), ca.IssueTo(dir, "server", certtest.Leaf{}), ca.IssueTo(dir, "client", certtest.Leaf{})); err != nil {
		t.Fatal(err)
	}
	return dir, Options{Server: identity(dir, "server"), Trust: Trust{File: filepath.Join(dir, "ca.crt")}}
}

func identity(dir, name string) Identity {
	return Identity{CertFile: filepath.Join(dir, name+".crt"), KeyFile: filepath.Join(dir, name+".key")}
}

func open(t *testing.T, o Options) *Keeper {
	t.Helper()
	k, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// shake runs a handshake and returns what both sides say. A pipe in memory won't do: both may write at the same time.
func shake(server, client *tls.Config) (state tls.ConnectionState, atServer, atClient error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return state, err, err
	}
	defer l.Close()
	b, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return state, err, err
	}
	defer b.Close()
	a, err := l.Accept()
	if err != nil {
		return state, err, err
	}
	for _, c := range []net.Conn{a, b} {
		if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
			return state, err, err
		}
	}
	done := make(chan error, 1)
	s, c := tls.Server(a, server), tls.Client(b, client)
	go func() {
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte("x")) // with it come the tickets
		}
		a.Close()
		done <- err
	}()
	atClient = c.Handshake()
	if atClient == nil {
		_, atClient = io.ReadFull(c, make([]byte, 1))
	}
	b.Close()
	return c.ConnectionState(), <-done, atClient
}

// TestRoles: certificates are refused for their use where OpenSSL refuses them, and the reason is given.
func TestRoles(t *testing.T) {
	ca := certtest.NewCA("ca", certtest.Leaf{})
	dir, o := files(t, ca)
	config, err := open(t, o).Config(Policy{AuthClients: "yes"})
	if err != nil {
		t.Fatal(err)
	}
	const role = "is not valid for client authentication"
	signs, hour := x509.KeyUsageDigitalSignature|x509.KeyUsageKeyEncipherment, time.Hour
	for _, c := range []struct {
		name   string
		leaf   certtest.Leaf
		reason string // "": it is let in
	}{
		{"plain", certtest.Leaf{}, ""},
		{"course-client", certtest.Leaf{KeyUsage: signs, NSCertType: certtest.NSClient}, ""},
		{"course-server", certtest.Leaf{KeyUsage: signs, NSCertType: certtest.NSServer}, role},
		{"both", certtest.Leaf{NSCertType: certtest.NSClient | certtest.NSServer}, ""},
		{"mail", certtest.Leaf{NSCertType: 0x20}, role},
		{"client", certtest.Leaf{Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, ""},
		{"server", certtest.Leaf{Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, role},
		{"any", certtest.Leaf{Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}, role},
		{"encrypts", certtest.Leaf{KeyUsage: x509.KeyUsageKeyEncipherment}, role},
		{"old", certtest.Leaf{From: time.Now().Add(-2 * hour), Until: time.Now().Add(-hour)}, "has expired"},
		{"early", certtest.Leaf{From: time.Now().Add(hour)}, "is not valid yet"},
	} {
		if err := ca.IssueTo(dir, c.name, c.leaf); err != nil {
			t.Fatal(err)
		}
		client, err := Client(identity(dir, c.name), o.Trust, "")
		if err != nil {
			t.Fatal(err)
		}
		_, refused, _ := shake(config, client)
		if c.reason == "" && refused != nil || c.reason != "" && (refused == nil || !strings.Contains(Reason(refused), c.reason)) {
			t.Errorf("%s: %v, want %q", c.name, refused, c.reason)
		}
	}
	stranger := certtest.NewCA("other", certtest.Leaf{})
	if err := stranger.IssueTo(dir, "stranger", certtest.Leaf{}); err != nil {
		t.Fatal(err)
	}
	client, err := Client(identity(dir, "stranger"), o.Trust, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, refused, _ := shake(config, client); refused == nil || !strings.Contains(Reason(refused), "is not signed by a CA") {
		t.Errorf("of another CA: %v", refused)
	}
	if client, err = Client(Identity{}, o.Trust, ""); err != nil {
		t.Fatal(err)
	}
	if _, refused, _ := shake(config, client); refused == nil || !strings.Contains(Reason(refused), "no certificate") {
		t.Errorf("without a certificate: %v", refused)
	}
	client.MaxVersion, client.MinVersion = tls.VersionTLS11, tls.VersionTLS10
	if _, refused, _ := shake(config, client); refused == nil || !strings.Contains(Reason(refused), "no TLS version") {
		t.Errorf("with TLS 1.1: %v", refused)
	}

	// What a server shows must be made for servers, and its name counts only if somebody asks.
	if err := ca.IssueTo(dir, "server", certtest.Leaf{NSCertType: certtest.NSClient}); err != nil {
		t.Fatal(err)
	}
	if config, err = open(t, o).Config(Policy{AuthClients: "no"}); err != nil {
		t.Fatal(err)
	}
	var wrong WrongRole
	if client, err = Client(Identity{}, o.Trust, ""); err != nil {
		t.Fatal(err)
	}
	if _, _, refused := shake(config, client); !errors.As(refused, &wrong) {
		t.Errorf("a server with a client's certificate: %v", refused)
	}
	if err := ca.IssueTo(dir, "server", certtest.Leaf{Hosts: []string{"one.example"}}); err != nil {
		t.Fatal(err)
	}
	if config, err = open(t, o).Config(Policy{AuthClients: "no"}); err != nil {
		t.Fatal(err)
	}
	for name, ok := range map[string]bool{"": true, "one.example": true, "two.example": false} {
		if client, err = Client(Identity{}, o.Trust, name); err != nil {
			t.Fatal(err)
		}
		if _, _, refused := shake(config, client); (refused == nil) != ok {
			t.Errorf("name %q: %v", name, refused)
		}
	}
}

// TestKeysOfOpenSSL: keys that openssl has encrypted are opened, in both forms.
func TestKeysOfOpenSSL(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	for _, c := range []struct{ kind, args string }{
		{"ENCRYPTED PRIVATE KEY", "genrsa -aes256 -passout pass:secret 2048"},
		{"Proc-Type: 4,ENCRYPTED", "genrsa -traditional -aes256 -passout pass:secret 2048"},
		{"ENCRYPTED PRIVATE KEY", "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -aes-128-cbc -pass pass:secret"},
	} {
		text, err := exec.Command("openssl", strings.Fields(c.args)...).Output()
		if err != nil || !bytes.Contains(text, []byte(c.kind)) {
			t.Fatalf("openssl %s: %v\n%s", c.args, err, text)
		}
		keyFile, certFile := filepath.Join(dir, "k.key"), filepath.Join(dir, "k.crt")
		if err := os.WriteFile(keyFile, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("openssl", "req", "-x509", "-new", "-key", keyFile, "-passin", "pass:secret", "-subj", "/CN=k", "-out", certFile).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		for pass, want := range map[string]error{"secret": nil, "": errNeedsPass, "wrong": errPassphrase} {
			if _, err := (Identity{certFile, keyFile, pass}).Load(); !errors.Is(err, want) {
				t.Errorf("openssl %s, passphrase %q: %v, want %v", c.args, pass, err, want)
			}
		}
	}
	if _, err := decryptKey([]byte("no key"), ""); !errors.Is(err, errNoKey) {
		t.Errorf("no key: %v", err)
	}
}

// TestRefresh replaces files as operators do.
func TestRefresh(t *testing.T) {
	ca := certtest.NewCA("ca", certtest.Leaf{})
	dir, o := files(t, ca)
	k := open(t, o)
	shown := func() []byte { return k.Server().Certificate[0] }
	refresh := func(what string, change, fails bool) {
		t.Helper()
		before := shown()
		changed, err := k.Refresh()
		if changed != change || (err != nil) != fails {
			t.Fatalf("%s: changed %v, %v", what, changed, err)
		}
		if bytes.Equal(shown(), before) == change {
			t.Fatalf("%s: the certificate in use is another: %v", what, !change)
		}
	}
	refresh("nothing", false, false)
	cert, key := ca.Issue("server", certtest.Leaf{})
	write := func(path string, text []byte) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(o.Server.CertFile, cert)
	refresh("the key isn't there yet", false, true)
	refresh("the same again isn't reported twice", false, false)
	write(o.Server.KeyFile, key)
	refresh("the key is there", true, false)
	write(o.Server.CertFile, []byte("broken"))
	refresh("a broken file", false, true)
	write(o.Server.CertFile, cert)
	refreshed, err := k.Refresh()
	if !refreshed || err != nil {
		t.Fatalf("it is mended: %v, %v", refreshed, err)
	}

	// As Kubernetes does: the files are links into a directory behind a link that is exchanged.
	link := filepath.Join(dir, "data")
	for _, version := range []string{"v1", "v2"} {
		at := filepath.Join(dir, version)
		if err := errors.Join(os.Mkdir(at, 0o700), ca.IssueTo(at, "server", certtest.Leaf{}), os.Symlink(version, link+version), os.Rename(link+version, link)); err != nil {
			t.Fatal(err)
		}
		if version == "v1" {
			if err := k.Change(Options{Server: identity(link, "server"), Trust: o.Trust}); err != nil {
				t.Fatal(err)
			}
			continue
		}
		refresh("another directory", true, false)
	}
	before := shown()
	if err := k.Change(Options{Server: identity(dir, "missing"), Trust: o.Trust}); err == nil || !bytes.Equal(before, shown()) {
		t.Errorf("files that aren't there: %v", err)
	}
}

// TestEnds: a certificate is good for as long as its CA.
func TestEnds(t *testing.T) {
	day := time.Now().Add(24 * time.Hour).Truncate(time.Second)
	for _, c := range []struct{ ca, cert, want time.Time }{
		{day, day.AddDate(1, 0, 0), day}, {day.AddDate(1, 0, 0), day, day},
	} {
		ca := certtest.NewCA("ca", certtest.Leaf{Until: c.ca})
		dir, o := files(t, ca)
		if err := ca.IssueTo(dir, "server", certtest.Leaf{Until: c.cert}); err != nil {
			t.Fatal(err)
		}
		if server, client := open(t, o).Ends(); !server.Equal(c.want) || !client.IsZero() {
			t.Errorf("ends %v and %v, want %v", server, client, c.want)
		}
	}
}

// TestDirectives reads the texts of directives as OpenSSL does.
func TestDirectives(t *testing.T) {
	_, o := files(t, certtest.NewCA("ca", certtest.Leaf{}))
	k := open(t, o)
	for _, c := range []struct {
		p     Policy
		fails string
	}{
		{Policy{}, ""},
		{Policy{Protocols: "TLSv1.2"}, ""},
		{Policy{Protocols: "tlsv1.3 TLSv1.2"}, ""},
		{Policy{Protocols: "TLSv1.1 TLSv1.3"}, "skips a version"},
		{Policy{Protocols: "SSLv3"}, "Invalid tls-protocols"},
		{Policy{Ciphers: "DEFAULT:!MEDIUM"}, ""},
		{Policy{Ciphers: "HIGH:!aNULL:!MD5:@SECLEVEL=1"}, ""},
		{Policy{Ciphers: "ECDHE+AESGCM:!ECDHE"}, "names no suite"},
		{Policy{Ciphers: "RC4-MD5"}, "names no suite"},
		{Policy{CipherSuites: "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"}, ""},
		{Policy{CipherSuites: "TLS_CHACHA20_POLY1305_SHA256"}, "are not configurable"},
		{Policy{CipherSuites: "TLS_CHACHA20_POLY1305_SHA256", Protocols: "TLSv1.2"}, ""},
		{Policy{CipherSuites: "NOPE", Protocols: "TLSv1.2"}, "Failed to configure ciphersuites"},
	} {
		_, err := k.Config(c.p)
		if c.fails == "" && err != nil || c.fails != "" && (err == nil || !strings.Contains(err.Error(), c.fails)) {
			t.Errorf("%+v: %v, want %q", c.p, err, c.fails)
		}
	}
	for value, want := range map[string][]string{
		"ECDHE-RSA-AES128-GCM-SHA256:-ALL:AES128-SHA": {"AES128-SHA"},
		"ECDHE+aRSA+AESGCM":                           {"ECDHE-RSA-AES256-GCM-SHA384", "ECDHE-RSA-AES128-GCM-SHA256"},
		"aRSA+AES128+AESGCM:!RSA":                     {"ECDHE-RSA-AES128-GCM-SHA256"},
		"kRSA:!AESGCM:!SHA":                           {"AES128-SHA256"},
		"CHACHA20":                                    {"ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"},
	} {
		ids, err := ciphers(value)
		var got []string
		for _, s := range suites {
			if slices.Contains(ids, s.id) {
				got = append(got, s.name)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", value, got, err, want)
		}
	}
}

// TestSessions: clients go on with a session for as long as it is said.
func TestSessions(t *testing.T) {
	_, o := files(t, certtest.NewCA("ca", certtest.Leaf{}))
	k := open(t, o)
	for _, c := range []struct {
		p       Policy
		resumes bool
	}{
		{Policy{Sessions: true, SessionAge: time.Hour}, true},
		{Policy{Sessions: true, SessionAge: time.Nanosecond}, false},
		{Policy{}, false},
	} {
		server, err := k.Config(c.p)
		if err != nil {
			t.Fatal(err)
		}
		client, err := Client(Identity{}, o.Trust, "")
		if err != nil {
			t.Fatal(err)
		}
		client.ServerName, client.ClientSessionCache = "x", tls.NewLRUClientSessionCache(1)
		for i, want := range []bool{false, c.resumes} {
			state, atServer, atClient := shake(server, client)
			if atServer != nil || atClient != nil || state.DidResume != want {
				t.Errorf("%+v, connection %d: %v, %v, resumed %v", c.p, i, atServer, atClient, state.DidResume)
			}
		}
	}
}

// TestTrust: CAs come from files, directories or the system.
func TestTrust(t *testing.T) {
	a, b := certtest.NewCA("a", certtest.Leaf{}), certtest.NewCA("b", certtest.Leaf{})
	dir, other := t.TempDir(), t.TempDir()
	if err := errors.Join(a.Write(dir), os.WriteFile(filepath.Join(other, "b.pem"), b.PEM, 0o600), os.WriteFile(filepath.Join(other, "README"), []byte("text"), 0o600)); err != nil {
		t.Fatal(err)
	}
	pool, err := Trust{filepath.Join(dir, "ca.crt"), other}.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, ca := range []*certtest.CA{a, b} {
		cert, _ := ca.Issue("x", certtest.Leaf{})
		block, _ := pem.Decode(cert)
		x, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		if err := verifyChain([]*x509.Certificate{x}, pool, x509.ExtKeyUsageClientAuth); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range []Trust{{File: filepath.Join(other, "README")}, {Dir: t.TempDir()}, {File: "/missing"}, {Dir: "/missing"}} {
		if _, err := bad.Load(); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}
