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

// maxAnswer limits the bytes of one response. Ten thousand groups with long names take one MiB.
const maxAnswer = 4 << 20

var errMaxAnswer = fmt.Errorf("its answer is longer than %d MiB", maxAnswer>>20)

// link wraps the TCP connection under go-ldap, to limit the size of responses and to record the
// first I/O error. The library reads without a limit on its own goroutine, and keeps only the text
// of an error. I/O fails once the login's context ends.
type link struct {
	net.Conn
	left     atomic.Int64 // bytes that the server may still send
	firstErr atomic.Pointer[error]
	release  func() bool // stops watching the context
	secure   bool
}

// connect connects to the server, with TLS if configured. It returns a link even after an error, so
// that the caller can explain the failure.
func (s *server) connect(ctx context.Context, conf *Config) (*link, *ldap.Conn, error) {
	l := &link{}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address(s.url))
	if err != nil {
		l.firstErr.Store(&err)
		return l, nil, err
	}
	l.Conn = conn
	l.resetReadLimit()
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
			l.firstErr.CompareAndSwap(nil, &err)
			return l, nil, fmt.Errorf("no TLS: %w", err)
		}
		c = ldap.NewConn(secured, true)
	} else {
		c = ldap.NewConn(l, false)
	}
	l.secure = s.url.Scheme == "ldaps" || conf.StartTLS
	c.SetTimeout(2 * conf.Timeout) // Bounds the library's internal waits. The deadline comes first.
	c.Start()
	if conf.StartTLS {
		if err := c.StartTLS(trust); err != nil {
			l.end(c)
			l.firstErr.CompareAndSwap(nil, &err)
			return l, nil, fmt.Errorf("no STARTTLS: %w", err)
		}
	}
	return l, c, nil
}

// encryption describes the connection's encryption for Directory.Test.
func (l *link) encryption() string {
	if l.secure {
		return ", with TLS"
	}
	return ", without TLS: passwords are sent unencrypted"
}

// resetReadLimit allows maxAnswer bytes for the response to the next request.
func (l *link) resetReadLimit() { l.left.Store(maxAnswer) }

// Read implements net.Conn.
func (l *link) Read(b []byte) (int, error) {
	if l.left.Load() <= 0 {
		err := error(errMaxAnswer)
		l.firstErr.CompareAndSwap(nil, &err)
		return 0, err
	}
	n, err := l.Conn.Read(b)
	l.left.Add(int64(-n))
	if err != nil {
		l.firstErr.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Write implements net.Conn.
func (l *link) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	if err != nil {
		l.firstErr.CompareAndSwap(nil, &err)
	}
	return n, err
}

func (l *link) close() {
	l.release()
	_ = l.Conn.Close() // Unsent data no longer matters.
}

// end closes the socket before c, so that the library does not wait for the server.
func (l *link) end(c *ldap.Conn) {
	l.close()
	_ = c.Close() // It only reports that the socket is closed.
}

// failed reports whether the connection has failed, so that another server is worth trying. An
// oversized response does not count, because the other servers would send the same.
func (l *link) failed() bool {
	p := l.firstErr.Load()
	return p != nil && !errors.Is(*p, errMaxAnswer)
}

// explain returns why a request has failed, given the library's error.
func (l *link) explain(ctx context.Context, err error) error {
	var timeout net.Error
	p := l.firstErr.Load()
	switch {
	case p == nil && code(err) != noResultCode:
		return errors.New(resultText(err))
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
