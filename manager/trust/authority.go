// Package trust manages certificates and passwords.
//
// Each cluster has its own certificate authority ([NewAuthority]), which issues the certificates of
// its machines ([Machine]). It is replaced in steps ([Next]), so that no machine presents a
// certificate that another does not trust yet.
//
// Login passwords are stored as SCRAM-SHA-256 verifiers ([NewLogin]). [Passwords] checks those that
// arrive with requests, while [Prove] and [Verify] check a password without sending it. [Lockout]
// limits guessing.
package trust

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Certificate lifetimes. A machine renews its certificate when a third of the lifetime is left.
const (
	caLifetime      = 20 * 365 * 24 * time.Hour
	machineLifetime = 365 * 24 * time.Hour
	renewBefore     = machineLifetime / 3
)

// machineName returns the DNS name that all machine certificates of a cluster contain. Servers
// recognize their peers by it.
func machineName(cluster string) string { return "machine." + cluster }

// NewAuthority generates a cluster's CA.
func NewAuthority(cluster string, now time.Time) (state.Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return state.Authority{}, err
	}
	t := template(pkix.Name{CommonName: "Quorate cluster " + cluster}, now, caLifetime)
	t.IsCA, t.BasicConstraintsValid, t.MaxPathLenZero = true, true, true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	raw, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return state.Authority{}, err
	}
	text, err := keyPEM(key)
	return state.Authority{Certificate: encodePEM("CERTIFICATE", raw), Key: text}, err
}

func template(who pkix.Name, now time.Time, lasts time.Duration) *x509.Certificate {
	number, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		panic(err) // crypto/rand never fails on the systems that we run on
	}
	// Backdate the certificate to tolerate clock skew.
	return &x509.Certificate{Subject: who, SerialNumber: number, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(lasts)}
}

func encodePEM(kind string, raw []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: raw}))
}

func keyPEM(key *ecdsa.PrivateKey) (string, error) {
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	return encodePEM("PRIVATE KEY", raw), err
}

// Machine issues a machine's certificate and key, in PEM. They secure connections between managers,
// links between servers, and the API.
func Machine(a state.Authority, cluster *state.Cluster, m *state.Machine, now time.Time) (certificate, key string, err error) {
	pair, err := tls.X509KeyPair([]byte(a.Certificate), []byte(a.Key))
	if err != nil {
		return "", "", fmt.Errorf("the cluster's CA: %w", err)
	}
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", err
	}
	t := template(pkix.Name{CommonName: m.Name, Organization: []string{cluster.ID}}, now, machineLifetime)
	t.KeyUsage = x509.KeyUsageDigitalSignature
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	// the wildcard is for databases
	t.DNSNames = []string{machineName(cluster.ID), cluster.Name, "*." + cluster.Name}
	addNames(t, append([]string{m.Address, m.Name, "localhost"}, m.External...))
	raw, err := x509.CreateCertificate(rand.Reader, t, pair.Leaf, own.Public(), pair.PrivateKey)
	if err != nil {
		return "", "", err
	}
	key, err = keyPEM(own)
	return encodePEM("CERTIFICATE", raw), key, err
}

// SelfSigned generates the certificate of a machine that is not in a cluster yet. Peers cannot
// verify it, and joining does not require that: see machine/join.go.
func SelfSigned(now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	t := template(pkix.Name{CommonName: "Quorate, not in a cluster"}, now, machineLifetime)
	t.DNSNames = []string{"localhost"}
	raw, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{raw}, PrivateKey: key}, err
}

// Due reports whether a machine's certificate needs renewal: it expires soon, was not issued by
// this CA, or lacks the machine's address.
func Due(certificate string, a state.Authority, m *state.Machine, now time.Time) bool {
	block, _ := pem.Decode([]byte(certificate))
	pool := x509.NewCertPool()
	if block == nil || !pool.AppendCertsFromPEM([]byte(a.Certificate)) {
		return true
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil || now.Add(renewBefore).After(c.NotAfter) || c.VerifyHostname(m.Address) != nil {
		return true
	}
	_, err = c.Verify(x509.VerifyOptions{Roots: pool, CurrentTime: now})
	return err != nil
}

// Between returns the mutual TLS configuration for connections between a cluster's managers.
// trusted holds the CA certificates in PEM.
func Between(trusted, cluster string, own func() (*tls.Certificate, error)) (*tls.Config, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(trusted)) {
		return nil, errors.New("the cluster's CA has no certificate")
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, ServerName: machineName(cluster),
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own() },
	}, nil
}

// NodeNames returns the certificate name by which servers recognize this cluster's machines.
func NodeNames(cluster string) string { return machineName(cluster) }
