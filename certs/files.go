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

// Identity names the files of a certificate chain and its private key. The zero value means no
// certificate.
type Identity struct {
	CertFile, KeyFile string // in PEM form
	Passphrase        string // empty if the key is not encrypted
}

// Load reads the certificate and its key. It returns nil and no error if neither file is set.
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
	key, err := decryptKey(text, id.Passphrase)
	if err != nil {
		return nil, fmt.Errorf("private key %s: %w", id.KeyFile, err)
	}
	cert, err := tls.X509KeyPair(certificates(chain, serverAuth, clientAuth), key)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", id.CertFile, id.KeyFile, err)
	}
	return &cert, nil
}

// Trust names the CAs against which peers' certificates are verified.
type Trust struct {
	File string // A PEM file of CA certificates.
	Dir  string // A directory of such files.
}

// Load reads the CAs that are trusted for servers' certificates. If neither File nor Dir is set, it
// returns the system's CAs.
func (t Trust) Load() (*x509.CertPool, error) {
	cas, err := t.load()
	return cas.servers, err
}

// pools holds the CAs for verifying servers and those for verifying clients. They differ only if a
// file has trust settings (pemfile.go).
type pools struct{ servers, clients *x509.CertPool }

func emptyPools() pools { return pools{x509.NewCertPool(), x509.NewCertPool()} }

// add adds the CAs of a PEM file, and reports whether it has any.
func (p pools) add(text []byte) bool {
	forServers := p.servers.AppendCertsFromPEM(certificates(text, serverAuth))
	forClients := p.clients.AppendCertsFromPEM(certificates(text, clientAuth))
	return forServers || forClients
}

func (t Trust) load() (pools, error) {
	if t.File == "" && t.Dir == "" {
		system, err := x509.SystemCertPool()
		return pools{system, system}, err
	}
	cas := emptyPools()
	if t.File != "" {
		text, err := descriptors.ReadFile(t.File)
		if err != nil {
			return pools{}, fmt.Errorf("CA certificates: %w", err)
		}
		if !cas.add(text) {
			return pools{}, fmt.Errorf("%s has no certificate in PEM form", t.File)
		}
	}
	if t.Dir == "" {
		return cas, nil
	}
	names, err := descriptors.ReadDir(t.Dir)
	if err != nil {
		return pools{}, fmt.Errorf("CA certificates: %w", err)
	}
	found := t.File != ""
	for _, n := range names {
		text, err := descriptors.ReadFile(filepath.Join(t.Dir, n.Name()))
		if err == nil && cas.add(text) {
			found = true // Files without certificates are ignored.
		}
	}
	if !found {
		return pools{}, fmt.Errorf("%s has no file with a certificate in PEM form", t.Dir)
	}
	return cas, nil
}

// Client returns a TLS configuration for outgoing connections. It always verifies the server's
// chain, but checks the host name only if serverName is set. This follows redis-cli: many Redis
// servers have certificates that do not name their address.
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

// ClientOf is like Client for certificates that are already loaded, as by a Keeper. cert may be
// nil.
func ClientOf(cert *tls.Certificate, cas *x509.CertPool, serverName string) *tls.Config {
	c := &tls.Config{RootCAs: cas, ServerName: serverName, MinVersion: tls.VersionTLS12}
	if cert != nil {
		// With Certificates, crypto/tls would send nothing if the server asks for other CAs. The
		// server would then log a missing certificate instead of an unknown CA.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	if serverName == "" {
		c.InsecureSkipVerify = true // Skips the name check. VerifyConnection checks the chain.
		c.VerifyConnection = func(s tls.ConnectionState) error {
			return verifyChain(s.PeerCertificates, cas, x509.ExtKeyUsageServerAuth)
		}
	}
	return c
}

// verifyChain checks that certs[0] chains to one of the CAs and is valid for the given use. The
// other certificates serve as intermediates.
func verifyChain(certs []*x509.Certificate, cas *x509.CertPool, use x509.ExtKeyUsage) error {
	if len(certs) == 0 {
		return errors.New("no certificate was presented")
	}
	intermediates := x509.NewCertPool()
	for _, c := range certs[1:] {
		intermediates.AddCert(c)
	}
	if _, err := certs[0].Verify(x509.VerifyOptions{Roots: cas, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
		return err
	}
	return checkPurpose(certs[0], use)
}
