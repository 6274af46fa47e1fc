package host

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// yearsAgo returns the time n years before now.
func yearsAgo(n int) time.Time { return time.Now().AddDate(-n, 0, 0) }

// authorityOf returns a CA that was created at the given time.
func authorityOf(t *testing.T, created time.Time) state.Authority {
	t.Helper()
	a, err := trust.NewAuthority("id", created)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// switchedOn starts a machine whose certificate was issued at lastRun. It returns the TLS
// configuration of its manager and the certificate that it had before the start.
func switchedOn(t *testing.T, cluster state.Cluster, id int, lastRun time.Time) (*tls.Config, *tls.Certificate) {
	t.Helper()
	h, _, s := machine(t)
	s.Cluster = cluster
	certificate, key, err := trust.Machine(cluster.Authority, &cluster, s.Machines[id], lastRun)
	if err != nil {
		t.Fatal(err)
	}
	old, err := tls.X509KeyPair([]byte(certificate), []byte(key))
	err = errors.Join(err, state.WriteJSON(h.path("certificate.json"), struct{ Certificate, Key string }{certificate, key}))
	if err != nil {
		t.Fatal(err)
	}
	var config *tls.Config
	err = h.FollowAuthority(s, id, func(s *state.State) (err error) {
		// Servers read the files, managers use the state: both must agree.
		if text, _ := os.ReadFile(h.path("ca.pem")); string(text) != trust.Trusted(&s.Cluster) {
			t.Error("ca.pem differs from what the manager trusts")
		}
		config, err = trust.Between(trust.Trusted(&s.Cluster), s.Cluster.ID, func() (*tls.Certificate, error) { return h.Certificate(), nil })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return config, &old
}

// handshake connects two managers and returns the errors of both sides.
func handshake(t *testing.T, client, server *tls.Config) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	served := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
			err = tls.Server(c, server).Handshake()
		}
		served <- err
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), client)
	if err == nil {
		defer c.Close()
	}
	return errors.Join(err, <-served)
}

// TestStartWithExpiredCertificates checks that the machines of a cluster that was switched off for
// years accept each other, but neither an expired certificate nor one from another CA.
func TestStartWithExpiredCertificates(t *testing.T) {
	next := authorityOf(t, yearsAgo(4))
	for _, test := range []struct {
		name    string
		created time.Time
		next    *state.Authority
		lastRun time.Time
	}{
		{"machine certificates expired", yearsAgo(3), nil, yearsAgo(2)},
		{"CA expired during its replacement", yearsAgo(21), &next, yearsAgo(2)},
		{"CA expired without a successor", yearsAgo(30), nil, yearsAgo(15)},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster := state.Cluster{ID: "id", Name: "cluster.local", Authority: authorityOf(t, test.created), NextAuthority: test.next}
			first, _ := switchedOn(t, cluster, 1, test.lastRun)
			second, expired := switchedOn(t, cluster, 2, test.lastRun)
			if err := handshake(t, second, first); err != nil {
				t.Errorf("two members: %v", err)
			}

			cluster.Authority, cluster.NextAuthority = authorityOf(t, test.created), nil
			other, _ := switchedOn(t, cluster, 2, test.lastRun)
			foreign, _ := other.GetCertificate(nil)
			for name, certificate := range map[string]*tls.Certificate{"an expired certificate": expired, "another CA's certificate": foreign} {
				client := second.Clone()
				client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate, nil }
				if handshake(t, client, first) == nil {
					t.Errorf("%s is accepted", name)
				}
			}
		})
	}
}
