package network

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/config"
)

// TestTLSDirectives: what CONFIG SET and changed files say is in force at once, or nothing changes.
func TestTLSDirectives(t *testing.T) {
	dir, ca := t.TempDir(), certtest.NewCA("ca", certtest.Leaf{Until: time.Now().AddDate(2, 0, 0)})
	soon := certtest.Leaf{Until: time.Now().Add(10*24*time.Hour + time.Hour)}
	if err := errors.Join(ca.Write(dir), ca.IssueTo(dir, "server", soon)); err != nil {
		t.Fatal(err)
	}
	in, err := config.ParseArgs([]string{"--dir", dir, "--tls-cert-file", "server.crt", "--tls-key-file", "server.key"})
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(in, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	secure, err := OpenTLS(cfg, hclog.New(&hclog.LoggerOptions{Output: &log}))
	if err != nil {
		t.Fatal(err)
	}
	set := func(refused bool, args ...string) {
		t.Helper()
		before := secure.now.Load()
		err := cfg.Set(args, true)
		if refused != (err != nil) || refused && !strings.HasSuffix(err.Error(), "- Unable to update TLS configuration. Check server logs.") {
			t.Fatalf("CONFIG SET %v: %v", args, err)
		}
		if refused && secure.now.Load() != before {
			t.Errorf("CONFIG SET %v was refused and has changed something", args)
		}
	}
	said := func(want string) {
		t.Helper()
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log doesn't say %q:\n%s", want, log.String())
		}
		log.Reset()
	}
	if secure.now.Load() != nil {
		t.Error("there is TLS without tls-port")
	}
	set(true, "tls-port", "7")
	said("Either tls-ca-cert-file or tls-ca-cert-dir must be specified")
	set(false, "tls-port", "7", "tls-auth-clients", "no")
	set(true, "tls-auth-clients", "yes", "maxclients", "5")
	set(false, "tls-auth-clients", "yes", "tls-ca-cert-file", filepath.Join(dir, "ca.crt"))
	first := secure.now.Load()
	if first == nil || first.Config.ClientAuth == 0 {
		t.Fatalf("in force: %+v", first)
	}
	if secure.ToServers() != nil {
		t.Error("MIGRATE speaks TLS without tls-cluster")
	}
	if set(false, "tls-cluster", "yes"); secure.ToServers() == nil {
		t.Error("MIGRATE speaks no TLS")
	}

	if !secure.warnOfExpiry(time.Now()) {
		t.Error("no warning ten days before the end")
	}
	said("days=10")
	if !secure.warnOfExpiry(soon.Until.Add(time.Hour)) {
		t.Error("no warning behind the end")
	}
	said("has expired")
	if secure.refresh() || log.Len() > 0 {
		t.Errorf("nothing has changed: %s", log.String())
	}
	now := secure.now.Load()
	if err := os.WriteFile(filepath.Join(dir, "server.crt"), []byte("broken"), 0o600); err != nil {
		t.Fatal(err)
	}
	if secure.refresh() || secure.now.Load() != now {
		t.Error("a broken file is in use")
	}
	said("cannot be loaded")
	if secure.refresh() || log.Len() > 0 {
		t.Errorf("it is logged twice: %s", log.String())
	}
	if err := ca.IssueTo(dir, "server", certtest.Leaf{Until: time.Now().Add(365 * 24 * time.Hour)}); err != nil {
		t.Fatal(err)
	}
	if !secure.refresh() || secure.now.Load() == now {
		t.Error("the new file isn't in use")
	}
	if secure.warnOfExpiry(time.Now()) {
		t.Error("a warning a year before the end")
	}
	if set(false, "tls-port", "0", "tls-cluster", "no"); secure.now.Load() != nil {
		t.Error("there is TLS still")
	}
}

func TestReplicationWithPeerCertificate(t *testing.T) {
	dir, ca := t.TempDir(), certtest.NewCA("ca", certtest.Leaf{})
	if err := ca.Write(dir); err != nil {
		t.Fatal(err)
	}
	options := "dir " + dir + "\ntls-replication yes\ntls-ca-cert-file ca.crt\nquorate-peer-tls-cert-file peer.crt\ntls-key-file-pass peer"
	cfg, err := config.Load(config.Invocation{Options: options}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	secure, err := OpenTLS(cfg, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	primary, err := tls.X509KeyPair(ca.Issue("primary", certtest.Leaf{}))
	if err != nil {
		t.Fatal(err)
	}
	if err := secure.ToFollowed().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{primary.Leaf}}); err != nil {
		t.Error(err)
	}
}

func TestUnneededFilesMayBeMissing(t *testing.T) {
	options := "dir " + t.TempDir() + "\ntls-replication yes\ntls-ca-cert-file gone.crt\nquorate-peer-tls-cert-file peer.crt"
	cfg, err := config.Load(config.Invocation{Options: options}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	secure, err := OpenTLS(cfg, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	primary, err := tls.X509KeyPair(certtest.NewCA("ca", certtest.Leaf{}).Issue("primary", certtest.Leaf{}))
	if err != nil {
		t.Fatal(err)
	}
	if secure.ToFollowed().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{primary.Leaf}}) == nil {
		t.Error("a primary was trusted without a CA")
	}
}
