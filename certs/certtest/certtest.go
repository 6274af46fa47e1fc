// Package certtest generates throwaway certificates for tests and benchmarks. Do not use them in
// production.
package certtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"time"
)

// CA is a certificate authority.
type CA struct {
	Cert *x509.Certificate
	PEM  []byte
	key  *ecdsa.PrivateKey
}

// Leaf holds a certificate's attributes other than its name. The zero value is valid for all
// purposes, for one day.
type Leaf struct {
	From, Until time.Time // The defaults are an hour ago and a day from now.
	KeyUsage    x509.KeyUsage
	Uses        []x509.ExtKeyUsage
	// NSCertType is the legacy Netscape extension: NSClient, NSServer, or 0 to omit it.
	NSCertType byte
	Hosts      []string
}

// Roles of Leaf.NSCertType.
const (
	NSClient = 0x80
	NSServer = 0x40
)

// must panics on an error. It wraps calls that fail only with invalid arguments.
func must[T any](v T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("certtest: %v", err))
	}
	return v
}

func (l Leaf) template(name string) *x509.Certificate {
	if l.From.IsZero() {
		l.From = time.Now().Add(-time.Hour)
	}
	if l.Until.IsZero() {
		l.Until = time.Now().Add(24 * time.Hour)
	}
	t := &x509.Certificate{SerialNumber: must(rand.Int(rand.Reader, big.NewInt(1<<62))), Subject: pkix.Name{CommonName: name},
		NotBefore: l.From, NotAfter: l.Until, KeyUsage: l.KeyUsage, ExtKeyUsage: l.Uses, DNSNames: l.Hosts}
	if l.NSCertType != 0 {
		t.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1},
			Value: must(asn1.Marshal(asn1.BitString{Bytes: []byte{l.NSCertType}, BitLength: 8}))}}
	}
	return t
}

// NewCA generates a self-signed CA.
func NewCA(name string, l Leaf) *CA {
	t := l.template(name)
	t.IsCA, t.BasicConstraintsValid, t.KeyUsage = true, true, x509.KeyUsageCertSign
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := must(x509.CreateCertificate(rand.Reader, t, t, key.Public(), key))
	return &CA{Cert: must(x509.ParseCertificate(der)), PEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), key: key}
}

// Issue generates a certificate and its key, in PEM form.
func (ca *CA) Issue(name string, l Leaf) (cert, key []byte) {
	k := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := must(x509.CreateCertificate(rand.Reader, l.template(name), ca.Cert, k.Public(), ca.key))
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(k))})
}

// Write writes the CA's certificate to dir/ca.crt.
func (ca *CA) Write(dir string) error {
	return os.WriteFile(filepath.Join(dir, "ca.crt"), ca.PEM, 0o600)
}

// IssueTo writes a certificate to dir/name.crt and its key to dir/name.key.
func (ca *CA) IssueTo(dir, name string, l Leaf) error {
	cert, key := ca.Issue(name, l)
	if err := os.WriteFile(filepath.Join(dir, name+".key"), key, 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".crt"), cert, 0o600)
}
