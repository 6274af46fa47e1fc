package console

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
)

// Listener wraps l to redirect plain HTTP requests to HTTPS, because users often type only an
// address and a port.
func Listener(l net.Listener) net.Listener { return &listener{l} }

type listener struct{ net.Listener }

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// conn inspects the first read of a connection for plain HTTP.
type conn struct {
	net.Conn
	begun bool
}

// Read sends a redirect and returns io.EOF if the connection starts with a plain GET or HEAD.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.begun || n == 0 {
		return n, err
	}
	c.begun = true
	if !slices.ContainsFunc([]string{"GET ", "HEAD "}, func(word string) bool { return bytes.HasPrefix(b[:n], []byte(word)) }) {
		return n, err
	}
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(b[:n])))
	if err != nil || r.Host == "" {
		return n, nil // let the TLS server report the error
	}
	_, _ = fmt.Fprintf(c.Conn, "HTTP/1.1 307 Temporary Redirect\r\nLocation: https://%s%s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", r.Host, r.URL.RequestURI())
	return 0, io.EOF
}
