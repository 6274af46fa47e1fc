// Package certs builds TLS configurations from certificate and key files.
//
// An [Identity] names a certificate and its key, and a [Trust] names the accepted certificate
// authorities. A server loads both into a [Keeper], which can reload them at run time and keeps the
// previous certificates if the new files are invalid. It compares files by content, so it does not
// matter how they are replaced. [Client] builds the configuration for outgoing connections, and
// [Reason] explains a failed handshake.
package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
)

// Identity is a certificate with what leads to its CA, and its private key. The zero value is none.
type Identity struct {
	CertFile, KeyFile string // in PEM form
	Passphrase        string // of the key; "": none
}

// Load reads the files; nil without error for none.
func (id Identity) Load() (*tls.Certificate, error) {
	switch {
	case id.CertFile == "" && id.KeyFile == "":
		return nil, nil
	case id.CertFile == "":
		return nil, fmt.Errorf("the private key %s is configured without a certificate", id.KeyFile)
	case id.KeyFile == "":
		return nil, fmt.Errorf("the certificate %s is configured without a private key", id.CertFile)
	}
	chain, err := descriptors.ReadFile(id.CertFile)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	text, err := descriptors.ReadFile(id.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	key, err := openKey(text, id.Passphrase)
	if err != nil {
		return nil, fmt.Errorf("private key %s: %w", id.KeyFile, err)
	}
	cert, err := tls.X509KeyPair(certificates(chain), key)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", id.CertFile, id.KeyFile, err)
	}
	return &cert, nil
}

// Trust names the CAs that certificates of others must come from.
type Trust struct {
	File string // of certificates in PEM form
	Dir  string // of such files
}

// Load reads the files. Without any these are the CAs of the system.
func (t Trust) Load() (*x509.CertPool, error) {
	if t.File == "" && t.Dir == "" {
		return x509.SystemCertPool()
	}
	pool := x509.NewCertPool()
	if t.File != "" {
		text, err := descriptors.ReadFile(t.File)
		if err != nil {
			return nil, fmt.Errorf("CA certificates: %w", err)
		}
		if !pool.AppendCertsFromPEM(certificates(text)) {
			return nil, fmt.Errorf("%s has no certificate in PEM form", t.File)
		}
	}
	if t.Dir == "" {
		return pool, nil
	}
	names, err := descriptors.ReadDir(t.Dir)
	if err != nil {
		return nil, fmt.Errorf("CA certificates: %w", err)
	}
	found := t.File != ""
	for _, n := range names {
		text, err := descriptors.ReadFile(filepath.Join(t.Dir, n.Name()))
		if err == nil && pool.AppendCertsFromPEM(certificates(text)) {
			found = true // other files may lie beside them
		}
	}
	if !found {
		return nil, fmt.Errorf("%s has no file with a certificate in PEM form", t.Dir)
	}
	return pool, nil
}

// Client returns a configuration for connections to a server whose certificate comes from one of the CAs. Its
// names are compared with serverName only if that is given, as redis-cli does: many certificates of Redis servers
// have no names, or others than the address.
func Client(id Identity, t Trust, serverName string) (*tls.Config, error) {
	cert, err := id.Load()
	if err != nil {
		return nil, err
	}
	cas, err := t.Load()
	if err != nil {
		return nil, err
	}
	return ClientOf(cert, cas, serverName), nil
}

// ClientOf is Client with what the files say: for who has a Keeper. cert may be nil.
func ClientOf(cert *tls.Certificate, cas *x509.CertPool, serverName string) *tls.Config {
	c := &tls.Config{RootCAs: cas, ServerName: serverName, MinVersion: tls.VersionTLS12}
	if cert != nil {
		// Not Certificates: crypto/tls would show none if the server names other CAs, and the server's log would say
		// that there is none, instead of which CA is wrong.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	if serverName == "" {
		c.InsecureSkipVerify = true // of the name; the chain is verified below
		c.VerifyConnection = func(s tls.ConnectionState) error {
			return verifyChain(s.PeerCertificates, cas, x509.ExtKeyUsageServerAuth)
		}
	}
	return c
}

// verifyChain reports why the first certificate, with those behind it on the way, doesn't come from one of the CAs
// or isn't for this use.
func verifyChain(certs []*x509.Certificate, cas *x509.CertPool, use x509.ExtKeyUsage) error {
	if len(certs) == 0 {
		return errors.New("no certificate was presented")
	}
	between := x509.NewCertPool()
	for _, c := range certs[1:] {
		between.AddCert(c)
	}
	if _, err := certs[0].Verify(x509.VerifyOptions{Roots: cas, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
		return err
	}
	return fits(certs[0], use)
}
