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

// ftpLogin is how to get into an FTP server. ftpes:// begins without TLS and asks for it, ftps:// begins with it, unless the port is the one of
// servers that know only the other way. The protocol has a connection for each file, and each is checked like the first.
type ftpLogin struct {
	addr, user, password string
	tls                  *tls.Config // nil: without
	implicit             bool
	o                    Options
}

func newFTPLogin(u *url.URL, o Options) (*ftpLogin, error) {
	query := u.Query()
	if err := only(query, "cacert=FILE", "cacert"); err != nil {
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
	l.tls.ClientSessionCache = tls.NewLRUClientSessionCache(0) // servers want to see that the connection for a file is of who has logged in
	return l, nil
}

// ftpConn is a connection that is logged in, with the one for a file that it may have beside it.
type ftpConn struct {
	*ftp.ServerConn
	home string // the directory after the login

	mu            sync.Mutex
	control, data net.Conn
}

// cut ends both connections at once.
func (c *ftpConn) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, c := range []net.Conn{c.control, c.data} {
		if c != nil {
			_ = c.Close() // it ends anyway
		}
	}
}

// keep remembers a connection, to cut it, and reports whether it is the first.
func (c *ftpConn) keep(tcp net.Conn) (first bool) {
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
	stop := context.AfterFunc(ctx, on.cut)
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
		on.cut()
		return nil, errors.Join(ctx.Err(), err)
	}
	return on, nil
}

// dial is called first for the connection with commands, then for each file.
func (l *ftpLogin) dial(ctx context.Context, on *ftpConn, addr string) (net.Conn, error) {
	if on.ServerConn != nil { // ctx was that of the login
		ctx = context.Background()
	}
	tcp, err := dial(ctx, addr, l.o.Timeout)
	if err != nil {
		return nil, err
	}
	first := on.keep(tcp)
	c := idleConn{tcp, l.o.Timeout}
	switch {
	case l.tls != nil && !first:
		return &ftpData{tls.Client(c, l.tls), tcp}, nil
	case l.implicit:
		return tls.Client(c, l.tls), nil
	}
	return c, nil
}

// ftpData is a connection with TLS for a file.
type ftpData struct {
	*tls.Conn
	tcp net.Conn
}

// Close says that the file has ended, and waits for the server to say so, too. A server sends tickets for other connections meanwhile. If
// nobody read them the system would break the connection, and with it the end of the file. What goes wrong here doesn't matter: whether the
// file is there the server says on the other connection.
func (d *ftpData) Close() error {
	_ = d.CloseWrite()
	if half, ok := d.tcp.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(d.Conn, 1<<20))
	_ = d.tcp.Close()
	return nil
}
