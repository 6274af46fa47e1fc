package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"syscall"
	"time"
	"unicode"

	"github.com/quorate/quorate/internal/respclient"
)

// conn is a connection to a server. It is not safe for concurrent use.
type conn struct {
	*respclient.Conn
	forget func() bool // stops watching the context
}

type reply = respclient.Reply

// replyLimits accepts anything that a real server sends. MONITOR's lines can have any length.
var replyLimits = respclient.Limits{
	Buffer: 64 << 10, LongLines: true, Length: 1 << 32, Depth: 128, RESP3: true,
}

// keepAlive is the interval of the TCP probes that detect a lost server while a command blocks.
const keepAlive = 15 * time.Second

// connect opens a connection, logs in and selects the database, and prints any error replies. The
// connection stays open after a failed login, so that the command's own reply reports it.
func (s *session) connect(ctx context.Context) error {
	s.close()
	network, addr := "tcp", net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
	if s.Socket != "" {
		network, addr = "unix", s.Socket
	}
	d := net.Dialer{KeepAlive: keepAlive}
	nc, err := d.DialContext(ctx, network, addr)
	if err != nil {
		if s.Socket == "" {
			addr = s.Host + ":" + strconv.Itoa(s.Port)
		}
		return fmt.Errorf("Could not connect to Redis at %s: %s", addr, cause(err))
	}
	socket, forget := nc, context.AfterFunc(ctx, func() { nc.Close() })
	if s.TLS != nil {
		secure := tls.Client(nc, s.TLS)
		if err := secure.HandshakeContext(ctx); err != nil {
			forget()
			nc.Close()
			return fmt.Errorf("Could not negotiate a TLS connection: %w", err)
		}
		socket = secure
	}
	s.conn = &conn{Conn: respclient.New(socket, replyLimits), forget: forget}
	return s.handshake()
}

// handshake applies the session's login, database and protocol version to a new connection.
func (s *session) handshake() error {
	s.selected = 0
	if s.Login {
		auth := []string{"AUTH", s.Password}
		if s.User != "" {
			auth = []string{"AUTH", s.User, s.Password}
		}
		if ok, err := s.prepare("AUTH", auth...); !ok {
			return err
		}
	}
	if err := s.selectDB(); err != nil || !s.RESP3 {
		return err
	}
	_, err := s.prepare("HELLO 3", "HELLO", "3")
	return err
}

// selectDB sends SELECT unless the connection already uses s.DB.
func (s *session) selectDB() error {
	if s.DB == s.selected {
		return nil
	}
	db := strconv.Itoa(s.DB)
	ok, err := s.prepare("SELECT "+db, "SELECT", db)
	if ok {
		s.selected = s.DB
	}
	return err
}

// prepare sends a setup command. If the reply is an error, it prints it and ok is false.
func (s *session) prepare(name string, args ...string) (ok bool, err error) {
	v, err := s.conn.Do(args...)
	if err != nil {
		return false, fmt.Errorf("Error: %s", cause(err))
	}
	if v.Kind == respclient.Error {
		fmt.Fprintf(s.errors, "%s failed: %s\n", name, v.Text)
	}
	return v.Kind != respclient.Error, nil
}

func (s *session) close() {
	if s.conn != nil {
		s.conn.close()
		s.conn = nil
	}
}

func (c *conn) close() {
	c.forget()
	c.Socket.Close()
}

// cause describes an error. It uses the C library's texts for system errors, as scripts match them.
func cause(err error) string {
	var number syscall.Errno
	var name *net.DNSError
	var invalid *respclient.ProtocolError
	switch {
	case errors.As(err, &invalid):
		return fmt.Sprintf("the server speaks another protocol: %.80q", invalid.Line)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "Server closed the connection"
	case errors.As(err, &number):
		text := []rune(number.Error())
		text[0] = unicode.ToUpper(text[0])
		return string(text)
	case errors.As(err, &name) && name.IsNotFound:
		return "Name or service not known"
	}
	return err.Error()
}
