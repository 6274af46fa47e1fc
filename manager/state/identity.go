package state

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"slices"
	"time"
)

// This file validates the TLS certificates that users supply for a database, so that a request with
// an unusable one is refused before it reaches the servers.

// Identity is a certificate chain and its private key, both in PEM.
type Identity struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Leaf returns the leaf certificate, after checking that it matches the key and has not expired.
func (i *Identity) Leaf(now time.Time) (*x509.Certificate, *Problem) {
	block, _ := pem.Decode([]byte(i.Key))
	if block != nil && (block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "") {
		return nil, Invalid("invalid_certificate", "the private key is encrypted: remove the passphrase with \"openssl pkey -in KEY\"")
	}
	if i.Key == "" {
		return nil, Invalid("invalid_certificate", "invalid certificate or key: the private key is missing")
	}
	pair, err := tls.X509KeyPair([]byte(i.Certificate), []byte(i.Key))
	if err == nil && len(pair.Certificate) == 0 {
		err = errors.New("no certificate found")
	}
	if err != nil {
		return nil, Invalid("invalid_certificate", "invalid certificate or key: %v", err)
	}
	c, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return nil, Invalid("invalid_certificate", "invalid certificate: %v", err)
	}
	if now.After(c.NotAfter) {
		return nil, Invalid("certificate_expired", "the certificate expired on %s", c.NotAfter.UTC().Format(time.DateOnly))
	}
	return c, nil
}

// Ends returns the certificate's expiry time, or the zero time if it cannot be parsed.
func (i *Identity) Ends() time.Time { return Ends(i.Certificate) }

// Ends returns a PEM certificate's expiry time, or the zero time if it cannot be parsed.
func Ends(certificate string) time.Time {
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		return time.Time{}
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}
	}
	return c.NotAfter
}

// Certificates validates a PEM bundle and splits it into individual certificates.
func Certificates(text string) (all []string, problem *Problem) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, Invalid("invalid_certificate", "invalid CA certificate: %v", err)
		}
		all = append(all, string(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})))
	}
	if len(all) == 0 {
		return nil, Invalid("invalid_certificate", "no CA certificate found: expected PEM")
	}
	return all, nil
}

// Missing returns a DNS name or IP address that the old certificate (was) covers and the new one
// (is) does not, or "". Clients that verify this name would reject the new certificate.
func Missing(was, is *x509.Certificate) string {
	for _, name := range was.DNSNames {
		if !slices.Contains(is.DNSNames, name) && is.VerifyHostname(name) != nil {
			return name
		}
	}
	for _, ip := range was.IPAddresses {
		if !slices.ContainsFunc(is.IPAddresses, func(one net.IP) bool { return one.Equal(ip) }) {
			return ip.String()
		}
	}
	return ""
}
