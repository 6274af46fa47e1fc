package place

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path"
	"sync"

	"github.com/jlaffaye/ftp"
)

// ftpLogin holds the settings for connecting to an FTP server. ftpes:// uses explicit TLS (AUTH
// TLS). ftps:// uses implicit TLS, except on port 21, where servers offer only explicit TLS. Data
// connections verify the certificate just as the control connection does.
type ftpLogin struct {
	addr, user, password string
	tls                  *tls.Config // Nil for plain FTP.
	implicit             bool
	o                    Options
}

func newFTPLogin(u *url.URL, o Options) (*ftpLogin, error) {
	query := u.Query()
	if err := checkQuery(query, "cacert=FILE", "cacert"); err != nil {
		return nil, err
	}
	l := &ftpLogin{user: u.User.Username(), password: os.Getenv(PasswordVariable), o: o, implicit: u.Scheme == "ftps" && u.Port() != "21"}
	if password, given := u.User.Password(); given {
		l.password = password
	}
	if l.user == "" {
		l.user, l.password = "anonymous", cmp.Or(l.password, "anonymous")
	}
	port := "21"
	if l.implicit {
		port = "990"
	}
	l.addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	if u.Scheme == "ftp" {
		if query.Get("cacert") != "" {
			return nil, errors.New("cacert requires TLS: use ftpes:// or ftps://")
		}
		return l, nil
	}
	t, err := transport(o.Timeout, query.Get("cacert"))
	if err != nil {
		return nil, err
	}
	if l.tls = t.TLSClientConfig; l.tls == nil {
		l.tls = &tls.Config{}
	}
	l.tls.ServerName = u.Hostname()
	// Servers may require data connections to resume the control connection's TLS session.
	l.tls.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	return l, nil
}

// ftpConn is an authenticated control connection and its current data connection, if any.
type ftpConn struct {
	*ftp.ServerConn
	home string // the directory after the login

	mu            sync.Mutex
	control, data net.Conn
}

// disconnect closes both connections immediately.
func (c *ftpConn) disconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, c := range []net.Conn{c.control, c.data} {
		if c != nil {
			_ = c.Close() // It may already be closed.
		}
	}
}

// track records a socket for disconnect, and reports whether it is the control connection.
func (c *ftpConn) track(tcp net.Conn) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if first = c.control == nil; first {
		c.control = tcp
	} else {
		c.data = tcp
	}
	return first
}

// connect logs in.
func (l *ftpLogin) connect(ctx context.Context) (*ftpConn, error) {
	on := &ftpConn{}
	stop := context.AfterFunc(ctx, on.disconnect)
	defer stop()
	o := []ftp.DialOption{ftp.DialWithDialFunc(func(_, addr string) (net.Conn, error) { return l.dial(ctx, on, addr) })}
	switch {
	case l.implicit:
		o = append(o, ftp.DialWithTLS(l.tls))
	case l.tls != nil:
		o = append(o, ftp.DialWithExplicitTLS(l.tls))
	}
	var err error
	if on.ServerConn, err = ftp.Dial(l.addr, o...); err != nil {
		return nil, errors.Join(ctx.Err(), err)
	}
	err = on.Login(l.user, l.password)
	if err == nil {
		if on.home, err = on.CurrentDir(); err == nil && !path.IsAbs(on.home) {
			err = fmt.Errorf("the server's directory path has an unknown format: %.80q", on.home)
		}
	}
	if err != nil {
		on.disconnect()
		return nil, errors.Join(ctx.Err(), err)
	}
	return on, nil
}

// dial opens the control connection on the first call, and a data connection on each later one.
func (l *ftpLogin) dial(ctx context.Context, on *ftpConn, addr string) (net.Conn, error) {
	if on.ServerConn != nil { // ctx applies only to the login.
		ctx = context.Background()
	}
	tcp, err := dial(ctx, addr, l.o.Timeout)
	if err != nil {
		return nil, err
	}
	first := on.track(tcp)
	c := idleConn{tcp, l.o.Timeout}
	switch {
	case l.tls != nil && !first:
		return &ftpData{tls.Client(c, l.tls), tcp}, nil
	case l.implicit:
		return tls.Client(c, l.tls), nil
	}
	return c, nil
}

// ftpData is a data connection with TLS.
type ftpData struct {
	*tls.Conn
	tcp net.Conn
}

// Close half-closes the connection and drains it. Closing with unread TLS session tickets would
// reset the connection, and the server could lose the end of the file. Errors are ignored, because
// the server reports the transfer's result on the control connection.
func (d *ftpData) Close() error {
	_ = d.CloseWrite()
	if half, ok := d.tcp.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(d.Conn, 1<<20))
	_ = d.tcp.Close()
	return nil
}
