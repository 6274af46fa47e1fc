package backup

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// This file performs the TLS handshake with a server, and turns errors of crypto/tls into advice.
// The usual causes are that only one side uses TLS, or that one side rejects the other's
// certificate.

// mismatch is a TLS configuration error, which is not retried. A handshake timeout counts as one,
// because a server without TLS may simply not respond.
type mismatch struct {
	text  string
	cause error
}

func (m mismatch) Error() string { return m.text }

func (m mismatch) Unwrap() error { return m.cause }

// handshakeTimeout limits the TLS handshake.
const handshakeTimeout = 10 * time.Second

// handshake starts TLS on c. It closes c if the handshake fails.
func (a Access) handshake(ctx context.Context, c net.Conn) (net.Conn, error) {
	limit := min(a.Timeout, handshakeTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	secure := tls.Client(c, a.TLS)
	err := secure.HandshakeContext(ctx)
	if err == nil {
		return secure, nil
	}
	c.Close()
	var (
		unknown x509.UnknownAuthorityError
		invalid x509.CertificateInvalidError
		name    x509.HostnameError
		record  tls.RecordHeaderError
	)
	switch {
	case errors.As(err, &record):
		return nil, mismatch{"the server does not use TLS on this port: omit --tls, or specify its TLS port", err}
	case errors.As(err, &unknown):
		return nil, mismatch{"the server's certificate is from an untrusted CA: give the certificate of the CA that issued it with --cacert or --cacertdir", err}
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return nil, mismatch{"the server's certificate has expired or is not yet valid: " + invalid.Detail, err}
	case errors.As(err, &invalid):
		return nil, mismatch{"the server's certificate is invalid: " + invalid.Error(), err}
	case errors.As(err, &name):
		return nil, mismatch{fmt.Sprintf("the server's certificate is not valid for the name %s given by --sni", name.Host), err}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return nil, mismatch{fmt.Sprintf("the TLS handshake timed out after %v: check that the server uses TLS on this port", limit), err}
	case isHungUp(err):
		return nil, fmt.Errorf("the server closed the connection during the TLS handshake: check that it uses TLS on this port: %w", err)
	}
	return nil, refusedCertificate(err)
}

// tlsAlertRecord is the first byte of a TLS alert, which a TLS server may send in reply to RESP.
const tlsAlertRecord = 0x15

// explain adds the likely cause to an I/O error that suggests a TLS misconfiguration. got holds the
// bytes read before the error.
func (c *conn) explain(got []byte, err error) error {
	_, secure := c.client.Socket.(*tls.Conn)
	switch {
	case secure && !c.answered && isHungUp(err):
		return fmt.Errorf("%s: the server closed the connection after the TLS handshake: if "+
			"it requires a client certificate, use --cert and --key: %w", c.addr, err)
	case secure:
		return refusedCertificate(err) // TLS 1.3 rejects client certificates after the handshake.
	case c.answered:
		return err
	case len(got) > 0 && got[0] == tlsAlertRecord:
		return mismatch{c.addr + ": the server uses TLS on this port: add --tls", err}
	case isHungUp(err):
		return fmt.Errorf("%s: the server closed the connection without a reply (%w): if it uses TLS on this port, add --tls", c.addr, err)
	}
	return err
}

// refusedCertificate adds advice about client certificates if err is a TLS alert from the server.
func refusedCertificate(err error) error {
	var sent *net.OpError
	if errors.As(err, &sent) && sent.Op == "remote error" {
		return mismatch{fmt.Sprintf("the server refused the connection: %v (use --cert and --key to "+
			"present a client certificate from a CA that the server trusts)", sent.Err), err}
	}
	return err
}

// isHungUp reports whether the other side has closed the connection.
func isHungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
