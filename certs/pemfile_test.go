package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/certs/certtest"
)

// TestTrustPurposes checks that a CA's trust settings apply separately to servers and clients.
func TestTrustPurposes(t *testing.T) {
	type oids = []asn1.ObjectIdentifier
	server, client := oids{{1, 3, 6, 1, 5, 5, 7, 3, 1}}, oids{{1, 3, 6, 1, 5, 5, 7, 3, 2}}
	all := oids{{2, 5, 29, 37, 0}}
	ca := certtest.NewCA("ca", certtest.Leaf{})
	dir, plain := files(t, ca)
	// accepts reports whether a handshake succeeds if the two ends use the given CAs.
	accepts := func(atServer, atClient Trust) bool {
		t.Helper()
		s, err := open(t, Options{Server: plain.Server, Trust: atServer}).Config(Policy{AuthClients: "yes"})
		c, bad := Client(identity(dir, "client"), atClient, "")
		if err != nil || bad != nil {
			t.Fatal(err, bad)
		}
		_, err, bad = shake(s, c)
		return err == nil && bad == nil
	}
	for _, c := range []struct {
		aux              certAux
		servers, clients bool
	}{
		{certAux{Trust: all}, true, true},
		{certAux{Trust: server}, true, false},
		{certAux{Trust: client}, false, true},
		{certAux{Trust: all, Reject: client}, true, false},
		{certAux{Reject: server}, false, true},
	} {
		aux, err := asn1.Marshal(c.aux)
		if err != nil {
			t.Fatal(err)
		}
		text := pem.EncodeToMemory(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: slices.Concat(ca.Cert.Raw, aux)})
		file := filepath.Join(t.TempDir(), "ca.crt")
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, trust := range []Trust{{File: file}, {Dir: filepath.Dir(file)}} {
			servers, clients := accepts(plain.Trust, trust), accepts(trust, plain.Trust)
			if servers != c.servers || clients != c.clients {
				t.Errorf("%+v: accepts servers: %t, clients: %t", c.aux, servers, clients)
			}
			if empty := open(t, Options{Trust: trust}).CAs().Equal(x509.NewCertPool()); empty == c.servers {
				t.Errorf("%+v: accepts other nodes: %t", c.aux, !empty)
			}
		}
	}
}

// TestFilesOfOpenSSL: forms of certificates and keys that redis-server takes, as it reads them with OpenSSL.
func TestFilesOfOpenSSL(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	run := func(args string) {
		t.Helper()
		cmd := exec.Command("openssl", strings.Fields(args)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("openssl %s: %v\n%s", args, err, out)
		}
	}
	mark := func(from, to string) {
		t.Helper()
		text, err := os.ReadFile(at(from))
		if err == nil {
			err = os.WriteFile(at(to), append([]byte("\xef\xbb\xbf"), text...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	run("req -x509 -newkey rsa:2048 -nodes -keyout a.key -out a.crt -days 30 -subj /CN=a -set_serial 5")
	run("x509 -new -key a.key -subj /CN=a -set_serial -5 -days 30 -out negative.crt")
	mark("a.crt", "mark.crt")
	mark("a.key", "mark.key")
	run("x509 -in a.crt -trustout -out trusted.crt")
	run("x509 -in a.crt -addtrust clientAuth -setalias old -out clients.crt")
	run("x509 -in a.crt -addtrust emailProtection -out mail.crt")
	run("x509 -in a.crt -addreject serverAuth -out rejected.crt")
	run("x509 -in a.crt -addreject anyExtendedKeyUsage -out distrusted.crt")
	run("pkcs8 -topk8 -v1 PBE-SHA1-3DES -in a.key -out old.key -passout pass:w\u00f6rd")
	run("pkcs8 -topk8 -v1 PBE-SHA1-2DES -in a.key -out two.key -passout pass:word")
	for _, c := range []struct{ cert, key, pass string }{
		{"a.crt", "a.key", ""}, {"negative.crt", "a.key", ""}, {"mark.crt", "mark.key", ""}, {"trusted.crt", "a.key", ""},
		{"clients.crt", "a.key", ""}, {"a.crt", "old.key", "w\u00f6rd"}, {"a.crt", "two.key", "word"},
	} {
		if _, err := (Identity{at(c.cert), at(c.key), c.pass}).Load(); err != nil {
			t.Errorf("%s with %s: %v", c.cert, c.key, err)
		}
	}
	if _, err := (Identity{at("a.crt"), at("old.key"), "other"}).Load(); !errors.Is(err, errPassphrase) {
		t.Errorf("a wrong passphrase: %v", err)
	}
	for file, ok := range map[string]bool{"mark.crt": true, "trusted.crt": true, "clients.crt": true, "negative.crt": true, "mail.crt": false, "rejected.crt": true, "distrusted.crt": false} {
		if _, err := (Trust{File: at(file)}).Load(); (err == nil) != ok {
			t.Errorf("%s as that of a CA: %v", file, err)
		}
	}
	run("genpkey -algorithm rsa-pss -pkeyopt rsa_keygen_bits:2048 -out pss.key")
	if _, err := (Identity{at("a.crt"), at("pss.key"), ""}).Load(); !errors.Is(err, errPSS) {
		t.Errorf("RSA-PSS: %v", err)
	}
}
