package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
)

// OpenSSL checks a certificate's purpose more strictly than crypto/x509. It also checks the key
// usage and nsCertType, a legacy extension that Redis's certificate scripts still write. This file
// adds those checks, to reject the same certificates as redis-server, and explains failed
// handshakes.

// WrongRole is the error for a certificate that is not valid for the purpose in Use.
type WrongRole struct{ Use x509.ExtKeyUsage }

func (e WrongRole) Error() string {
	if e.Use == x509.ExtKeyUsageClientAuth {
		return "the certificate is not valid for client authentication"
	}
	return "the certificate is not valid for server authentication"
}

var nsCertType = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}

// checkPurpose returns WrongRole unless c is valid for use, which is ExtKeyUsageClientAuth or
// ExtKeyUsageServerAuth.
//
// Source: x509v3_purp of OpenSSL 3: check_purpose_ssl_client and check_purpose_ssl_server.
func checkPurpose(c *x509.Certificate, use x509.ExtKeyUsage) error {
	usage, bit := x509.KeyUsageDigitalSignature|x509.KeyUsageKeyAgreement, 0
	if use == x509.ExtKeyUsageServerAuth {
		usage, bit = usage|x509.KeyUsageKeyEncipherment, 1
	}
	switch {
	case len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, use),
		c.KeyUsage != 0 && c.KeyUsage&usage == 0:
		return WrongRole{use}
	}
	for _, e := range c.Extensions {
		if !e.Id.Equal(nsCertType) {
			continue
		}
		var types asn1.BitString
		if _, err := asn1.Unmarshal(e.Value, &types); err != nil || types.At(bit) == 0 {
			return WrongRole{use}
		}
	}
	return nil
}

// Gone is the result of Reason for a client that has closed the connection.
const Gone = "it disconnected during the handshake"

// Reason explains to an operator why the handshake with a client has failed.
func Reason(err error) string {
	var (
		unknownCA x509.UnknownAuthorityError
		invalid   x509.CertificateInvalidError
		role      WrongRole
		record    tls.RecordHeaderError
		alert     tls.AlertError
		timeout   net.Error
	)
	text := err.Error()
	switch {
	case errors.As(err, &unknownCA):
		return "its certificate is not signed by a CA in tls-ca-cert-file or tls-ca-cert-dir"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && strings.Contains(text, "is before"):
		return "its certificate is not valid yet: check the clocks of both machines"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "its certificate has expired"
	case errors.As(err, &role), errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return "its certificate is not valid for client authentication: extendedKeyUsage, keyUsage or nsCertType allows only other uses"
	case errors.As(err, &invalid):
		return "its certificate is invalid: " + invalid.Error()
	case strings.Contains(text, "didn't provide a certificate"):
		return "it presented no certificate, but tls-auth-clients requires one"
	case errors.As(err, &record):
		return "it does not use TLS, which this port requires"
	case strings.Contains(text, "unsupported versions"), strings.Contains(text, "unsupported protocol version"):
		return "it supports no TLS version that tls-protocols allows"
	case strings.Contains(text, "no cipher suite supported"):
		return "it supports no cipher suite that tls-ciphers allows and that matches the server's certificate"
	case strings.Contains(text, "remote error") && strings.Contains(text, "certificate"):
		return "it rejected this server's certificate: " + text[strings.LastIndex(text, ": ")+2:]
	case errors.As(err, &alert), strings.Contains(text, "remote error"):
		return "it rejected this server: " + strings.TrimPrefix(text, "remote error: ")
	case errors.Is(err, os.ErrDeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "it stalled during the handshake"
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), strings.Contains(text, "connection reset"):
		return Gone
	}
	return text
}
