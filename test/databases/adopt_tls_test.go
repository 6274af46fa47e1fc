package databases

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/certs/certtest"
)

// TestAdoptTLS has databases take the place of servers whose clients speak TLS, and whose nodes do with each other. The clients go on, and check the
// certificate that they see all the while.
func TestAdoptTLS(t *testing.T) {
	w := begin(t, 3)
	const secret, name = "a password of clients", "redis.test"
	dir := t.TempDir()
	ca := certtest.NewCA("an authority", certtest.Leaf{})
	w.must(ca.Write(dir))
	w.must(ca.IssueTo(dir, "redis", certtest.Leaf{Hosts: []string{name}}))
	text := func(file string) string {
		b, err := os.ReadFile(filepath.Join(dir, file))
		w.must(err)
		return string(b)
	}
	files := []string{"tls-cert-file " + dir + "/redis.crt", "tls-key-file " + dir + "/redis.key", "tls-ca-cert-file " + dir + "/ca.crt"}
	cert, key := ca.Issue("a client", certtest.Leaf{})
	own, err := tls.X509KeyPair(cert, key)
	w.must(err)
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	as := access{password: secret, secure: &tls.Config{RootCAs: roots, ServerName: name, Certificates: []tls.Certificate{own}}}

	all := []*hand{
		{port: 6379, on: []int{0}, lines: append(files, "port 0", "tls-port 6379")}, // clients have to show certificates, too
		{port: 7000, on: []int{0, 1, 2}, lines: append(files, "quorate-client-tls required", "tls-auth-clients no", "tls-cluster yes")},
	}
	for i, h := range all {
		w.byHand(h, secret)
		p := writeWith(w.ctx, []string{w.machines[0].address}, h.port, 2, as)
		w.until("programs write", func() error {
			if p.all[0].done.Load() == 0 {
				return fmt.Errorf("nothing is acknowledged at port %d", h.port)
			}
			return nil
		})
		adopt := func(more map[string]any) error {
			in := map[string]any{"name": fmt.Sprint("adopted-", h.port), "address": fmt.Sprintf("%s:%d", w.machines[0].address, h.port), "password": secret, "replication": true}
			maps.Copy(in, more)
			return w.api.ask(w.ctx, w.machines[1].address, http.MethodPost, "/v1/bdbs/adopt", in, nil)
		}
		mine := map[string]any{"tls_certificate": text("redis.crt"), "tls_key": text("redis.key")}
		other, otherKey := ca.Issue("other.test", certtest.Leaf{Hosts: []string{"other.test"}})
		for want, more := range map[string]map[string]any{
			"the manager does not have the key": nil, "--tls-ca-cert-file": mine, "private key": {"tls_certificate": text("redis.crt"), "tls_key": string(otherKey)},
			"is not valid for redis.test": {"tls_certificate": string(other), "tls_key": string(otherKey), "tls_authorities": text("ca.crt")},
		} {
			w.until("the server is whole", func() error {
				var r *refusal
				err := adopt(more)
				if !errors.As(err, &r) || !strings.Contains(r.Text, want) && !strings.Contains(err.Error(), "db_busy") {
					t.Fatalf("want %q: %v", want, err)
				}
				if !strings.Contains(r.Text, want) {
					return err
				}
				return nil
			})
		}
		mine["tls_authorities"] = text("ca.crt")
		w.until("the server is whole", func() error {
			err := adopt(mine)
			if err != nil && !strings.Contains(err.Error(), "db_busy") {
				t.Fatal(err)
			}
			return err
		})
		w.until("the database has the server's place", func() error {
			var d database
			if err := w.api.ask(w.ctx, w.machines[0].address, http.MethodGet, fmt.Sprint("/v1/bdbs/", i+1), nil, &d); err != nil {
				return err
			}
			if d.Status != "active" || d.Reason != "" {
				return fmt.Errorf("it is %s: %s", d.Status, d.Reason)
			}
			return nil
		})
		for _, ended := range h.nodes {
			<-ended
		}
		was := p.all[0].done.Load()
		w.until("programs go on", func() error {
			if p.all[0].done.Load() < was+10 {
				return errors.New("nothing more is acknowledged")
			}
			return nil
		})
		p.stop()
		n, err := p.check(w.ctx, w.machines[2].address, h.port)
		w.must(err)
		t.Logf("port %d: %d writes were acknowledged, and the longest pause was %s", h.port, n, max(p.all[0].pause, p.all[1].pause))
		if _, err := get(w.ctx, fmt.Sprintf("%s:%d", w.machines[1].address, h.port), access{password: secret}, "count:0"); err == nil {
			t.Error("a client without TLS is served")
		}
		if stranger := (access{password: secret, secure: &tls.Config{RootCAs: roots, ServerName: name}}); i == 0 {
			if _, err := get(w.ctx, fmt.Sprintf("%s:%d", w.machines[1].address, h.port), stranger, "count:0"); err == nil || !strings.Contains(err.Error(), "certificate") {
				t.Errorf("a client without a certificate: %v", err)
			}
		}
	}
	for i, m := range w.machines { // nothing of the other authority stays
		w.catchUp(i)
		if left, _ := filepath.Glob(filepath.Join(m.dir, "servers", "*", "links*")); len(left) > 0 { // the pattern is well-formed
			t.Errorf("there are %v", left)
		}
	}
}
