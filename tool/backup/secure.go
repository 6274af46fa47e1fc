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

// Connections with TLS, and what is wrong when two sides don't understand each other: one of them speaks TLS
// and the other doesn't, or one doesn't take the other's certificate. The library's errors are those of somebody
// who has read the protocol; here they say what to do.

// mismatch is an error that stays until somebody changes something: there is no use in trying again.
type mismatch struct {
	text  string
	cause error
}

func (m mismatch) Error() string { return m.text }

func (m mismatch) Unwrap() error { return m.cause }

// handshakeTime is how long a handshake may take at the most.
const handshakeTime = 10 * time.Second

// handshake returns a connection with TLS over c, which it closes after an error.
func (a Access) handshake(ctx context.Context, c net.Conn) (net.Conn, error) {
	limit := min(a.Timeout, handshakeTime)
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

// firstOfAlert is the first byte of the record by which a server with TLS says that it didn't understand.
const firstOfAlert = 0x15

// explain returns an error of reading or writing, with what probably is the cause if it was the first answer. got is
// what was read before it.
func (c *conn) explain(got []byte, err error) error {
	_, secure := c.client.Socket.(*tls.Conn)
	switch {
	case secure && !c.answered && isHungUp(err):
		return fmt.Errorf("%s: the server closed the connection after the TLS handshake: if "+
			"it requires a client certificate, use --cert and --key: %w", c.addr, err)
	case secure:
		return refusedCertificate(err) // with TLS 1.3 that comes after the handshake
	case c.answered:
		return err
	case len(got) > 0 && got[0] == firstOfAlert:
		return mismatch{c.addr + ": the server uses TLS on this port: add --tls", err}
	case isHungUp(err):
		return fmt.Errorf("%s: the server closed the connection without a reply (%w): if it uses TLS on this port, add --tls", c.addr, err)
	}
	return err
}

// refusedCertificate explains the error if it is one that the server has sent.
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
