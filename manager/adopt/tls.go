package adopt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Adoption turns a manually started server into a managed database: new nodes that the manager runs
// (members) join the server, and then its original nodes leave.
//
// This file handles the adoption of servers that use TLS. A server never reveals its private key,
// so the user must supply it. Otherwise clients would see a different certificate after the
// adoption and reject it. The managed members also present that certificate to the original nodes
// until those have left.
//
// Turning TLS off during the adoption would be an alternative, but users who enabled it do not
// expect their data to cross the network unencrypted, even briefly.
//
// The manager cannot detect whether clients log in by certificate name (tls-auth-clients-user). The
// manual tells users to give such clients passwords first.

// probeTimeout bounds connecting to a server and waiting for its first response.
const probeTimeout = 3 * time.Second

// certificateAt returns the certificate presented at an address, or nil if it accepts plaintext.
func certificateAt(ctx context.Context, address string) (*x509.Certificate, error) {
	plain, err := speaksPlain(ctx, address)
	if plain || err != nil {
		return nil, err
	}
	// This connection only performs a handshake. Those that send data verify the certificate.
	d := &tls.Dialer{NetDialer: &net.Dialer{Timeout: probeTimeout}, Config: &tls.Config{InsecureSkipVerify: true}}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, Refuse("%s speaks neither the Redis protocol nor TLS: %v", address, err)
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil // a server always has one
}

// speaksPlain reports whether a server replies without TLS, even if with an error.
func speaksPlain(ctx context.Context, address string) (bool, error) {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false, Refuse("%s is not responding: %v", address, err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(probeTimeout)); err != nil {
		return false, err
	}
	first := make([]byte, 1)
	if _, err = io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err == nil {
		_, err = io.ReadFull(conn, first)
	}
	return err == nil && (first[0] == '+' || first[0] == '-'), nil
}

// clientTLS returns the TLS configuration for connecting to a manually started server. Like
// redis-cli, it does not verify host names, which certificates for Redis often lack.
func clientTLS(own *state.Identity, authorities string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true} // verified below
	var known *x509.Certificate
	if own != nil {
		pair, err := tls.X509KeyPair([]byte(own.Certificate), []byte(own.Key))
		if err != nil {
			return nil, err
		}
		known = pair.Leaf
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authorities))
	c.VerifyConnection = func(s tls.ConnectionState) error {
		leaf := s.PeerCertificates[0]
		if known != nil && leaf.Equal(known) {
			return nil
		}
		if authorities == "" {
			return errors.New("its certificate differs from the one you gave: pass the CA that signed it with --tls-ca-cert-file")
		}
		between := x509.NewCertPool()
		for _, one := range s.PeerCertificates[1:] {
			between.AddCert(one)
		}
		_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
		return err
	}
	return c, nil
}

// probeTLS detects whether the client port uses TLS, and checks that the user has supplied the
// necessary certificates.
func (f *Server) probeTLS(ctx context.Context) error {
	shown, err := certificateAt(ctx, f.Address)
	if err != nil {
		return err
	}
	if f.Own != nil {
		if _, problem := f.Own.Leaf(time.Now()); problem != nil {
			return problem
		}
	}
	if f.Authorities != "" {
		if _, problem := state.Certificates(f.Authorities); problem != nil {
			return problem
		}
	}
	if shown == nil {
		return nil
	}
	f.TLS.Clients = true
	if f.Own == nil && !f.NewCertificate {
		return Refuse("clients of %s use TLS, and the manager does not have the key of the certificate that they see. To keep a certificate that they trust, pass --tls-cert-file and --tls-key-file: the server's own, or another pair that is valid for the same names. To switch to the cluster's certificates, give clients ca.pem first and pass --new-certificate", f.Address)
	}
	if f.Own == nil && f.Authorities == "" {
		return Refuse("the certificate of %s must be verified before a password is sent: pass the CA that signed it with --tls-ca-cert-file", f.Address)
	}
	return nil
}

// readTLS checks that a managed database can take over the TLS settings in f.Config, and sets
// f.Port and f.TLS.Links.
func (f *Server) readTLS() error {
	f.TLS.Links = f.Config["tls-cluster"] == "yes" || f.Config["tls-replication"] == "yes"
	port, secure := Number(f.Config["port"]), Number(f.Config["tls-port"])
	switch {
	case port != 0 && secure != 0:
		return Refuse("%s listens on port %d without TLS and on port %d with TLS, but a managed database has only one port. Move all clients to port %[2]d first (CONFIG SET quorate-client-tls optional accepts both kinds there), then set tls-port to 0 and quorate-client-tls to required or no", f.Address, port, secure)
	case port != 0 && f.Config["quorate-client-tls"] == "optional":
		return Refuse("%s accepts clients with and without TLS (quorate-client-tls optional), which a managed database does not: set it to required or no", f.Address)
	case f.TLS.Clients && f.Config["tls-auth-clients"] == "yes" && f.Authorities == "":
		return Refuse("clients of %s must present certificates: pass the CAs that signed them with --tls-ca-cert-file, or set tls-auth-clients no", f.Address)
	case f.TLS.Links && f.Config["quorate-peer-tls-cert-file"] != "":
		return Refuse("the nodes of %s use separate certificates for each other and for clients (quorate-peer-tls-cert-file), but adoption accepts only one. Turn off TLS between nodes first: CONFIG SET tls-cluster no", f.Address)
	case f.TLS.Links && (f.Own == nil || f.Authorities == ""):
		return Refuse("the nodes of %s use TLS between them, so the new replicas need a certificate from the same CA during the adoption: pass --tls-cert-file, --tls-key-file and --tls-ca-cert-file as configured on one of the nodes, or turn TLS off (tls-cluster no, tls-replication no)", f.Address)
	}
	f.Port = max(port, secure) // one of them is 0
	return nil
}

// Want copies the server's client TLS settings into a database's desired configuration.
func (f *Server) Want(w *state.Wanted) error {
	if !f.TLS.Clients {
		return nil
	}
	w.TLS = true
	if !f.NewCertificate {
		w.Shown = f.Own
	}
	if f.Config["tls-auth-clients"] != "yes" {
		return nil // "optional" also admits clients without a certificate
	}
	all, problem := state.Certificates(f.Authorities)
	if problem != nil {
		return problem
	}
	w.Certificates = all
	return nil
}

// checkCertificateNames verifies that the supplied certificate covers every name in the nodes'
// current certificates, so that clients will accept it.
func (f *Server) checkCertificateNames(ctx context.Context) error {
	if !f.TLS.Clients || f.NewCertificate {
		return nil
	}
	is, problem := f.Own.Leaf(time.Now())
	if problem != nil {
		return problem
	}
	for _, n := range f.Nodes {
		was, err := certificateAt(ctx, n.Address)
		if err != nil {
			return err
		}
		if was == nil {
			return Refuse("%s uses TLS for clients, but its node %s does not: set quorate-client-tls to the same value on all nodes", f.Address, n.Address)
		}
		if name := state.Missing(was, is); name != "" {
			return Refuse("the certificate in --tls-cert-file is not valid for %s, unlike that of %s (it covers %s), so clients that connect there would reject it. All nodes will present the same certificate", name, n.Address, strings.Join(namesIn(is), ", "))
		}
	}
	return nil
}

// namesIn returns the host names and IP addresses for which a certificate is valid.
func namesIn(c *x509.Certificate) []string {
	all := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		all = append(all, ip.String())
	}
	if len(all) == 0 {
		all = append(all, c.Subject.CommonName)
	}
	return all
}
