package alerts

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

// maxCACertBytes bounds smtp_ca_cert, which every machine stores.
const maxCACertBytes = 64 << 10

// parseCACert parses smtp_ca_cert. It rejects private keys, because all viewers can read the field.
func parseCACert(text string) (certs []*x509.Certificate, err error) {
	if len(text) > maxCACertBytes {
		return nil, fmt.Errorf("%d bytes exceed the limit of %d: include only the mail server's CA", len(text), maxCACertBytes)
	}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("unexpected PEM block %.40q: include only certificates", block.Type)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("invalid certificate: %w", err)
		}
		certs = append(certs, cert)
	}
	if certs == nil {
		return nil, errors.New("no certificate found: expected PEM, starting with -----BEGIN CERTIFICATE-----")
	}
	return certs, nil
}

// tlsConfig returns the TLS settings for the mail server. If smtp_ca_cert contains the server's own
// certificate, the host name is not checked: that certificate identifies the server by itself, and
// the self-signed ones that relays generate rarely have the name by which clients reach them.
func (o *Sender) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{ServerName: o.Host, MinVersion: tls.VersionTLS12}
	if o.CACert == "" {
		return config, nil
	}
	trusted, err := parseCACert(o.CACert)
	if err != nil {
		return nil, fmt.Errorf("smtp_ca_cert: %w", err)
	}
	config.InsecureSkipVerify = true // VerifyConnection verifies instead
	config.VerifyConnection = func(c tls.ConnectionState) error {
		leaf := c.PeerCertificates[0] // never empty on the client side
		options := x509.VerifyOptions{Roots: certPool(trusted), Intermediates: certPool(c.PeerCertificates[1:])}
		if !slices.ContainsFunc(trusted, leaf.Equal) {
			options.DNSName = o.Host
		}
		if _, err := leaf.Verify(options); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: c.PeerCertificates, Err: err}
		}
		return nil
	}
	return config, nil
}

func certPool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}
