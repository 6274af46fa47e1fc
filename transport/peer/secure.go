package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// This file implements mutual TLS between nodes. In both directions, a node presents the server
// certificate that its clients see. Certificates made for Redis are server certificates, often with
// only a common name, so neither hostname verification nor the client key usage is required. A
// peer's certificate must be signed by a trusted CA, be currently valid, allow server use, and have
// a name of a member or of this node's own certificate.
//
// Both ends verify the certificate after the TLS handshake instead of during it, so that they can
// send the peer a readable reason for a refusal. Nothing but the hello and that reason is exchanged
// with a peer that fails verification.

// Certificates configures TLS between nodes. Its functions are called for each connection.
type Certificates struct {
	// Wanted reports whether TLS is required.
	Wanted func() bool
	// Load returns this node's certificate and the trusted CAs. If either is nil, TLS is
	// unavailable.
	Load func() (own *tls.Certificate, cas *x509.CertPool)
	// Names returns the members' host names, addresses and certificate names.
	Names func() []string
}

func (m *Mux) wantsTLS() bool {
	return m.opts.Certificates != nil && m.opts.Certificates.Wanted()
}

// certificate returns this node's certificate and the trusted CAs, or nil for both if either is
// missing.
func (m *Mux) certificate() (*tls.Certificate, *x509.CertPool) {
	if m.opts.Certificates == nil {
		return nil, nil
	}
	own, cas := m.opts.Certificates.Load()
	if own == nil || cas == nil {
		return nil, nil
	}
	return own, cas
}

var errNoCertificate = errors.New("this node has no certificate for links with TLS: set tls-cert-file, tls-key-file and tls-ca-cert-file")

// bindingLabel is the TLS exporter label for the channel binding. A node's proof that it knows the
// shared secret (prove.go) covers the binding, and is therefore valid in only one TLS session.
const bindingLabel = "EXPORTER-quorate-link"

// secureConn is a TLS connection that closes without sending close_notify, which could block. The
// peer protocol does not depend on a clean end of the stream.
type secureConn struct {
	*tls.Conn
	raw net.Conn
}

// Close implements net.Conn.
func (c *secureConn) Close() error { return c.raw.Close() }

// secure runs the TLS handshake on raw, and returns the connection and its channel binding. flaw is
// the error from verifying the peer's certificate. If it is set, the caller must refuse the peer,
// and can use c to send the reason.
func (m *Mux) secure(ctx context.Context, raw net.Conn, dialled bool) (c net.Conn, binding []byte, flaw, err error) {
	own, cas := m.certificate()
	if own == nil {
		return raw, nil, nil, errNoCertificate
	}
	conf := &tls.Config{
		MinVersion: tls.VersionTLS13,                                   // all nodes support it
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, // verified below
		SessionTicketsDisabled: true,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil },
	}
	s := &secureConn{raw: raw}
	if dialled {
		s.Conn = tls.Client(raw, conf)
	} else {
		s.Conn = tls.Server(raw, conf)
	}
	if err := s.HandshakeContext(ctx); err != nil {
		return raw, nil, nil, fmt.Errorf("TLS: %w", err)
	}
	state := s.ConnectionState()
	if binding, err = state.ExportKeyingMaterial(bindingLabel, nil, 32); err != nil {
		return raw, nil, nil, fmt.Errorf("TLS: %w", err)
	}
	leaf := own.Leaf
	if leaf == nil {
		leaf, _ = x509.ParseCertificate(own.Certificate[0]) // on failure, only members' names match
	}
	return s, binding, checkMember(state.PeerCertificates, cas, leaf, m.opts.Certificates.Names(), time.Now()), nil
}

// checkMember verifies that a certificate chain belongs to a member. The error is worded for the
// logs of both ends.
func checkMember(chain []*x509.Certificate, cas *x509.CertPool, own *x509.Certificate, members []string, now time.Time) error {
	if len(chain) == 0 {
		return errors.New("no certificate was presented")
	}
	c := *chain[0]
	// Verify rejects a critical extension that it does not know. mayServe checks this one.
	c.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions), oidCertType.Equal)
	intermediates := x509.NewCertPool()
	for _, i := range chain[1:] {
		intermediates.AddCert(i)
	}
	theirs := certificateNames(&c)
	shown := slices.Compact(slices.Clone(theirs)) // The common name is usually the first DNS name too.
	who := "the certificate of " + printable(strings.Join(shown[:min(len(shown), 3)], ", "))
	if now.After(c.NotAfter) {
		return fmt.Errorf("%s has expired: it was valid until %s", who, c.NotAfter.UTC().Format(time.DateTime))
	}
	if now.Before(c.NotBefore) {
		return fmt.Errorf("%s is not valid until %s", who, c.NotBefore.UTC().Format(time.DateTime))
	}
	_, err := c.Verify(x509.VerifyOptions{Roots: cas, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%s is not signed by a CA in tls-ca-cert-file", who)
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage, err == nil && !mayServe(&c):
		return fmt.Errorf("%s is not a server certificate", who)
	case err != nil:
		return fmt.Errorf("%s cannot be verified: %w", who, err)
	}
	if own != nil {
		members = append(slices.Clone(members), certificateNames(own)...)
	}
	known := map[string]bool{}
	for _, name := range members {
		known[canonicalName(name)] = true
	}
	delete(known, "")
	if !slices.ContainsFunc(theirs, func(name string) bool { return known[canonicalName(name)] }) {
		return fmt.Errorf("%s does not name a member: if it belongs to one, add its name to quorate-tls-node-names", who)
	}
	return nil
}

// certificateNames returns all names and addresses in a certificate.
func certificateNames(c *x509.Certificate) []string {
	var names []string
	if c.Subject.CommonName != "" {
		names = append(names, c.Subject.CommonName)
	}
	names = append(names, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// canonicalName normalizes a host name or IP address for comparison.
func canonicalName(name string) string {
	if ip, err := netip.ParseAddr(name); err == nil {
		return ip.Unmap().String()
	}
	return strings.TrimSuffix(strings.ToLower(name), ".")
}

// oidCertType is Netscape's certificate type, which is older than extended key usage.
var oidCertType = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}

// mayServe reports whether the certificate type, if there is one, is that of a server.
func mayServe(c *x509.Certificate) bool {
	for _, e := range c.Extensions {
		if !e.Id.Equal(oidCertType) {
			continue
		}
		var bits asn1.BitString
		rest, err := asn1.Unmarshal(e.Value, &bits)
		return err == nil && len(rest) == 0 && bits.At(1) == 1
	}
	return true
}

// firstByte is a connection whose first byte has been read already. The accepting end reads it to
// tell a TLS connection from a plain one, and Read returns it again.
type firstByte struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (c *firstByte) Read(b []byte) (int, error) {
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// recordHandshake is the first byte of a TLS connection; handshakeMagic begins with another one.
const recordHandshake = 0x16
