package peer

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io"
	"math/big"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/transport/peer/simnet"
)

// authority certifies nodes of tests.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{key: newKey(t)}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "CA"}, IsCA: true,
		BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}, &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}},
		a.key.Public(), a.key)
	if err == nil {
		a.cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// issue returns a certificate with a common name, changed by f.
func (a *authority) issue(t *testing.T, name string, f func(*x509.Certificate)) *tls.Certificate {
	t.Helper()
	key := newKey(t)
	c := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour)}
	if f != nil {
		f(c)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func (a *authority) pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(a.cert)
	return p
}

// secured is a node's TLS in a test.
type secured struct {
	wanted atomic.Bool
	own    *tls.Certificate
	cas    *x509.CertPool
	names  []string
}

func (s *secured) option(o *Options) {
	o.Certificates = &Certificates{Wanted: s.wanted.Load, Names: func() []string { return s.names },
		Load: func() (*tls.Certificate, *x509.CertPool) { return s.own, s.cas }}
}

func withTLS(wanted bool, own *tls.Certificate, cas *x509.CertPool, names ...string) *secured {
	s := &secured{own: own, cas: cas, names: names}
	s.wanted.Store(wanted)
	return s
}

// certType is a certificate type as openssl's nsCertType writes it.
func certType(t *testing.T, bits byte, critical bool) func(*x509.Certificate) {
	t.Helper()
	value, err := asn1.Marshal(asn1.BitString{Bytes: []byte{bits}, BitLength: 8})
	if err != nil {
		t.Fatal(err)
	}
	return func(c *x509.Certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: oidCertType, Critical: critical, Value: value}}
	}
}

// TestCertificates: which are those of nodes, whichever end shows them, and what both ends say of others.
func TestCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, other := newAuthority(t), newAuthority(t)
		own := ca.issue(t, "redis-node", nil)
		for _, c := range []struct {
			name string
			cert *tls.Certificate
			want string // "": accepted
		}{
			{"the same name", ca.issue(t, "redis-node", nil), ""},
			{"a host of a member", ca.issue(t, "10.0.0.7", nil), ""},
			{"an address of a member", ca.issue(t, "x", func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.ParseIP("10.0.0.7")} }), ""},
			{"a DNS name", ca.issue(t, "x", func(c *x509.Certificate) { c.DNSNames = []string{"y", "Node.Example.com"} }), ""},
			{"the type of a server", ca.issue(t, "redis-node", certType(t, 0x40, false)), ""},
			{"the type of a server, critical", ca.issue(t, "redis-node", certType(t, 0x40, true)), ""},
			{"the use of a server", ca.issue(t, "redis-node", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }), ""},
			{"no name of a member", ca.issue(t, "client", nil), "client does not name a member"},
			{"no name", ca.issue(t, "", nil), "does not name a member"},
			{"another CA", other.issue(t, "redis-node", nil), "is not signed by a CA in tls-ca-cert-file"},
			{"expired", ca.issue(t, "redis-node", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) }), "has expired"},
			{"not valid yet", ca.issue(t, "redis-node", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Second) }), "is not valid until"},
			{"the type of a client", ca.issue(t, "redis-node", certType(t, 0x80, false)), "is not a server certificate"},
			{"the use of a client", ca.issue(t, "redis-node", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }), "is not a server certificate"},
		} {
			for _, dials := range []bool{true, false} {
				n := simnet.New(1)
				var log, theirLog logged
				us := open(t, n, far1, withTLS(true, own, ca.pool(), "10.0.0.7", "node.example.com").option, log.option)
				them := open(t, n, far2, withTLS(true, c.cert, ca.pool(), "redis-node").option, theirLog.option)
				register(us)
				register(them)
				var err error
				if dials {
					err = ask(them, far1, far1)
				} else {
					err = ask(us, far2, far2)
				}
				synctest.Wait()
				if c.want == "" && err != nil || c.want != "" && !errors.Is(err, ErrNotDelivered) {
					t.Errorf("%s, dialling: %v: %v", c.name, dials, err)
				}
				if c.want != "" {
					for end, text := range map[string]string{"this": log.String(), "the other": theirLog.String()} {
						if !strings.Contains(text, c.want) {
							t.Errorf("%s, dialling: %v: the log of %s end doesn't say so:\n%s", c.name, dials, end, text)
						}
					}
				}
				us.Close()
				them.Close()
			}
		}
	})
}

// TestSecretAndTLS: where both are set, each is needed.
func TestSecretAndTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		secure := withTLS(true, ca.issue(t, "node", nil), ca.pool()).option
		for name, c := range map[string]struct {
			options []func(*Options)
			want    string
		}{
			"both":               {[]func(*Options){secure, keys(keyA)}, ""},
			"only a certificate": {[]func(*Options){secure}, errNoSecret.Error()},
			"only the secret":    {[]func(*Options){keys(keyA)}, errPlain.Error()},
			"another secret":     {[]func(*Options){secure, keys(keyB)}, errWrongSecret.Error()},
		} {
			n := simnet.New(1)
			a, b := open(t, n, far1, c.options...), open(t, n, far2, secure, keys(keyA))
			register(b)
			if err := ask(a, far2, far2); c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s: %v", name, err)
			}
			a.Close()
			b.Close()
		}
	})
}

// TestTLSForOneEnd: a node that asks for TLS and one that doesn't find together, if the latter has a certificate.
func TestTLSForOneEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		n := simnet.New(1)
		a := open(t, n, far1, withTLS(true, ca.issue(t, "node", nil), ca.pool()).option)
		b := open(t, n, far2, withTLS(false, ca.issue(t, "node", nil), ca.pool()).option)
		c := open(t, n, far3)
		for _, m := range []*Mux{a, b, c} {
			defer m.Close()
			register(m)
		}
		if err := errors.Join(ask(a, far2, far2), ask(b, far1, far1)); err != nil {
			t.Error(err)
		}
		if err := ask(a, far3, far3); !errors.Is(err, errNoTLSThere) {
			t.Errorf("to a node without a certificate: %v", err)
		}
		if err := ask(c, far1, far1); err == nil || !strings.Contains(err.Error(), errPlain.Error()) {
			t.Errorf("from a node without a certificate: %v", err)
		}
	})
}

// TestChangesUnderTraffic changes the secret on three nodes, one after the other, turns TLS on and off in the same way,
// and forgets the former secret. No call is lost, and in the end nothing rests on what was before.
func TestChangesUnderTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		n := simnet.New(1)
		hosts := []string{far1, far2, far3}
		var muxes []*Mux
		var rings []*Keyring
		var secure []*secured
		for _, h := range hosts {
			ring, s := NewKeyring(keyA), withTLS(false, ca.issue(t, "node", nil), ca.pool())
			m := open(t, n, h, s.option, func(o *Options) { o.Keys = ring })
			defer m.Close()
			register(m)
			m.Handle(hang, func(context.Context, string, []byte) ([]byte, error) {
				time.Sleep(700 * time.Millisecond)
				return nil, nil
			})
			muxes, rings, secure = append(muxes, m), append(rings, ring), append(secure, s)
		}
		ctx, stop := context.WithCancel(context.Background())
		calls := atomic.Int64{}
		for i, m := range muxes {
			for j, h := range hosts {
				if i == j {
					continue
				}
				for _, service := range []byte{echo, hang} {
					go func() {
						for ctx.Err() == nil {
							if _, err := m.Call(context.Background(), nodeID(h), h+":17001", service, []byte("x")); err != nil {
								t.Errorf("%s to %s: %v", hosts[i], h, err)
							}
							calls.Add(1)
							time.Sleep(20 * time.Millisecond)
						}
					}()
				}
			}
		}
		standing := func(what string, well func(ProofState) bool) {
			t.Helper()
			for i, m := range muxes {
				for j, h := range hosts {
					if i != j && !well(m.ProofState(nodeID(h))) {
						t.Errorf("%s: %s isn't sure of %s: %+v", what, hosts[i], h, m.ProofState(nodeID(h)))
					}
				}
			}
		}
		for _, k := range []Key{keyB, keyC} {
			for _, r := range rings {
				r.Set(k)
				time.Sleep(5 * time.Second)
			}
			standing("a new secret", func(s ProofState) bool { return s.Present && s.Protected })
			for _, r := range rings {
				r.Keep(false)
			}
			time.Sleep(time.Minute)
			standing("the former one is forgotten", func(s ProofState) bool { return s.Present })
		}
		for _, on := range []bool{true, false, true} {
			for _, s := range secure {
				s.wanted.Store(on)
				time.Sleep(5 * time.Second)
			}
			time.Sleep(time.Minute)
		}
		for i, m := range muxes {
			if got := m.Connections(); got != 4 {
				t.Errorf("%s has %d connections, want 4", hosts[i], got)
			}
			for _, h := range hosts {
				if c := m.link(h + ":17001").conn.Load(); c != nil && (!c.proof.secure || c.proof.key != keyC) {
					t.Errorf("%s to %s has %+v", hosts[i], h, c.proof)
				}
			}
		}
		stop()
		time.Sleep(time.Second)
		if calls.Load() < 1000 {
			t.Errorf("only %d calls", calls.Load())
		}
	})
}

// TestForgottenSecretEndsConnections: who knows only a secret that is out of force loses the connection, too.
func TestForgottenSecretEndsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		ring := NewKeyring(keyA)
		a, b := open(t, n, far1, keys(keyA)), open(t, n, far2, func(o *Options) { o.Keys = ring })
		defer a.Close()
		defer b.Close()
		register(b)
		if err := ask(a, far2, far2); err != nil {
			t.Fatal(err)
		}
		ring.Set(keyB)
		time.Sleep(time.Minute)
		if err := ask(a, far2, far2); err != nil || b.ProofState(nodeID(far1)).Present {
			t.Fatalf("while the former secret is accepted: %v, %+v", err, b.ProofState(nodeID(far1)))
		}
		ring.Keep(false)
		time.Sleep(time.Minute)
		if err := ask(a, far2, far2); !errors.Is(err, ErrNotDelivered) || b.Up(nodeID(far1)) {
			t.Errorf("after it was forgotten: %v", err)
		}
	})
}

// TestOldNodesAndTLS: a node that asks for TLS goes on without it with nodes of earlier releases, as long as these can
// belong to the cluster, and with nobody else.
func TestOldNodesAndTLS(t *testing.T) {
	for _, upgrade := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			ca := newAuthority(t)
			n := simnet.New(1)
			oldAcceptor(t, n, far2, "cluster-1")
			m := open(t, n, far1, withTLS(true, ca.issue(t, "node", nil), ca.pool()).option, func(o *Options) { o.Earlier = func() bool { return upgrade } })
			plain := open(t, n, far3, beforeLevel3)
			defer m.Close()
			defer plain.Close()
			register(m)
			register(plain)
			if err := ask(m, far2, far2); (err == nil) != upgrade {
				t.Errorf("upgrade %v, dialling an old node: %v", upgrade, err)
			}
			if err := ask(m, far3, far3); err == nil {
				t.Errorf("upgrade %v, a new node without TLS was dialled", upgrade)
			}
			if err := ask(plain, far1, far1); err == nil {
				t.Errorf("upgrade %v, a new node without TLS was let in", upgrade)
			}
			conn := raw(t, n, far2, far1)
			defer conn.Close()
			conn.Write(hello{code: purposeMux, cluster: "cluster-1", node: nodeID("old"), last: "old:17001"}.append(nil))
			if h, err := readHello(conn); err != nil || (h.code == statusOK) != upgrade {
				t.Errorf("upgrade %v, an old node hears %+v, %v", upgrade, h, err)
			}
		})
	}
}

// TestHalfTLS: who begins with TLS and falls silent is cut off in time.
func TestHalfTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		n := simnet.New(1)
		m := open(t, n, far1, withTLS(false, ca.issue(t, "node", nil), ca.pool()).option)
		defer m.Close()
		for _, begin := range []string{"\x16", "\x16\x03\x01\xff\xff", "\x16\x03\x01\x00\x04\x01\xff\xff\xff"} {
			conn := raw(t, n, "10.0.0.9", far1)
			conn.Write([]byte(begin))
			start := time.Now()
			if got, _ := io.ReadAll(conn); len(got) > 100 || time.Since(start) > time.Second {
				t.Errorf("%q: %d bytes, closed after %v", begin, len(got), time.Since(start))
			}
			conn.Close()
		}
		synctest.Wait()
		if m.Connections() != 0 {
			t.Errorf("%d connections are left", m.Connections())
		}
	})
}
