package certs

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"slices"
)

// This file converts PEM files that OpenSSL accepts but crypto/tls does not: those with a byte
// order mark, and those with "TRUSTED CERTIFICATE" blocks, in which trust settings follow the
// certificate. Red Hat's bundles use such blocks, also to mark certificates as distrusted.

// certAux holds the trust settings of such a block (OpenSSL, crypto/x509/x_x509a.c).
type certAux struct {
	Trust  []asn1.ObjectIdentifier `asn1:"optional"`
	Reject []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
}

// These are the OIDs of the purposes in trust settings.
var (
	serverAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	anyPurpose = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// certificates returns the certificates of a PEM file in the form that crypto/tls reads. It omits
// those whose trust settings allow none of the purposes.
func certificates(text []byte, purposes ...asn1.ObjectIdentifier) []byte {
	var out []byte
	text = stripBOMs(text)
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return out
		}
		text = rest
		der := block.Bytes
		switch block.Type {
		case "CERTIFICATE":
		case "X509 CERTIFICATE": // Written by very old tools.
		case "TRUSTED CERTIFICATE":
			var cert asn1.RawValue
			more, err := asn1.Unmarshal(der, &cert)
			allows := func(purpose asn1.ObjectIdentifier) bool { return trusted(more, purpose) }
			if err != nil || !slices.ContainsFunc(purposes, allows) {
				continue
			}
			der = cert.FullBytes
		default:
			continue // Skip keys and EC parameters.
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
}

// trusted reports whether the trust settings in aux allow a purpose. They must not reject it, and
// must include it if they list any trusted purposes.
func trusted(aux []byte, purpose asn1.ObjectIdentifier) bool {
	if len(aux) == 0 {
		return true
	}
	var a certAux
	if _, err := asn1.Unmarshal(aux, &a); err != nil {
		return false
	}
	names := func(list []asn1.ObjectIdentifier) bool {
		return slices.ContainsFunc(list, purpose.Equal) || slices.ContainsFunc(list, anyPurpose.Equal)
	}
	return !names(a.Reject) && (len(a.Trust) == 0 || names(a.Trust))
}

// stripBOMs removes UTF-8 byte order marks. They can occur anywhere in concatenated files.
func stripBOMs(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\xef\xbb\xbf"), nil) }
