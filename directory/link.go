package directory

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"
)

// maxAnswer is how much a server may send for one request. Ten thousand groups with long names take one MiB.
const maxAnswer = 4 << 20

var errMaxAnswer = fmt.Errorf("its answer is longer than %d MiB", maxAnswer>>20)

// link is the connection below that of the library, which reads on its own goroutine, without a limit, and keeps only a text of what went
// wrong. It ends with the context of its login.
type link struct {
	net.Conn
	left    atomic.Int64 // bytes that the server may still send
	problem atomic.Pointer[error]
	release func() bool // the context's hold on it
	secure  bool
}

// connect opens a connection to the server, with TLS if that is wanted.
func (s *server) connect(ctx context.Context, conf *Config) (*link, *ldap.Conn, error) {
	l := &link{}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address(s.url))
	if err != nil {
		l.problem.Store(&err)
		return l, nil, err
	}
	l.Conn = conn
	l.expect()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return l, nil, errors.Join(err, conn.Close())
	}
	l.release = context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if conf.TLS != nil {
		trust = conf.TLS.Clone()
	}
	if trust.ServerName == "" {
		trust.ServerName = s.url.Hostname()
	}
	var c *ldap.Conn
	if s.url.Scheme == "ldaps" {
		secured := tls.Client(l, trust)
		if err := secured.HandshakeContext(ctx); err != nil {
			l.close()
			l.problem.CompareAndSwap(nil, &err)
			return l, nil, fmt.Errorf("no TLS: %w", err)
		}
		c = ldap.NewConn(secured, true)
	} else {
		c = ldap.NewConn(l, false)
	}
	l.secure = s.url.Scheme == "ldaps" || conf.StartTLS
	c.SetTimeout(2 * conf.Timeout) // the deadline above comes first; this is for what the library waits for itself
	c.Start()
	if conf.StartTLS {
		if err := c.StartTLS(trust); err != nil {
			l.end(c)
			l.problem.CompareAndSwap(nil, &err)
			return l, nil, fmt.Errorf("no STARTTLS: %w", err)
		}
	}
	return l, c, nil
}

// encryption returns what is worth knowing about the connection.
func (l *link) encryption() string {
	if l.secure {
		return ", with TLS"
	}
	return ", without TLS: passwords are sent unencrypted"
}

// expect lets the server send the answer to another request.
func (l *link) expect() { l.left.Store(maxAnswer) }

// Read implements net.Conn.
func (l *link) Read(b []byte) (int, error) {
	if l.left.Load() <= 0 {
		err := error(errMaxAnswer)
		l.problem.CompareAndSwap(nil, &err)
		return 0, err
	}
	n, err := l.Conn.Read(b)
	l.left.Add(int64(-n))
	if err != nil {
		l.problem.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Write implements net.Conn.
func (l *link) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if err != nil {
		l.problem.CompareAndSwap(nil, &err)
	}
	return n, err
}

func (l *link) close() {
	l.release()
	_ = l.Conn.Close() // nothing that was sent matters any more
}

// end closes the connection under the library, so that this doesn't wait for the server.
func (l *link) end(c *ldap.Conn) {
	l.close()
	_ = c.Close() // it says that the connection is closed
}

// failed reports whether the connection has. An answer that is too long would be so elsewhere, too.
func (l *link) failed() bool {
	p := l.problem.Load()
	return p != nil && !errors.Is(*p, errMaxAnswer)
}

// explain returns why a request has failed, given the library's error.
func (l *link) explain(ctx context.Context, err error) error {
	var timeout net.Error
	p := l.problem.Load()
	switch {
	case p == nil && code(err) != none:
		return errors.New(said(err))
	case p == nil:
		return err
	case errors.Is(*p, os.ErrDeadlineExceeded), errors.Is(*p, context.DeadlineExceeded), errors.As(*p, &timeout) && timeout.Timeout():
		return fmt.Errorf("no answer in time: %w", context.DeadlineExceeded)
	case errors.Is(*p, errMaxAnswer), l.Conn == nil:
		return *p
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return err
}
