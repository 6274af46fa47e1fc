package backup

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"
)

// Access says how to get into a server.
type Access struct {
	Addr     string      // host:port, or the absolute path of a socket
	User     string      // "": the default user
	Password string      // "": without AUTH
	TLS      *tls.Config // nil: without
	// Timeout is how long nothing may move on a connection. A server that is asked
	// for a group writes its file before it sends the first byte.
	Timeout time.Duration
}

// conn is a connection to a server. One goroutine uses it. A client library won't do: the reply to SYNC is
// no RESP value, and redirections in the middle of pipelines must work with bounded memory.
type conn struct {
	addr string
	net  idleConn
	r    *bufio.Reader
	out  []byte
	db   int
	stop func() bool
	// answered is true once anything has come.
	answered bool
}

// idleConn gives up when nothing moves for too long.
type idleConn struct {
	net.Conn
	timeout time.Duration
}

func (c idleConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.timeout)) // fails only where Read does
	return c.Conn.Read(b)
}

// writeChunk is how much must be taken within one timeout.
const writeChunk = 256 << 10

func (c idleConn) Write(b []byte) (sent int, err error) {
	for sent < len(b) && err == nil {
		_ = c.SetWriteDeadline(time.Now().Add(c.timeout))
		var n int
		n, err = c.Conn.Write(b[sent:min(len(b), sent+writeChunk)])
		sent += n
	}
	return sent, err
}

// dial connects to addr as a says, and lets go of the connection when ctx ends. Who comes by a socket gets to the other nodes of a
// cluster by it, too.
func (a Access) dial(ctx context.Context, addr string) (*conn, error) {
	d := net.Dialer{Timeout: min(a.Timeout, 10*time.Second)}
	network, first := "tcp", addr
	if isSocket(a.Addr) {
		network, first = "unix", a.Addr
	}
	nc, err := d.DialContext(ctx, network, first)
	if err != nil {
		return nil, err
	}
	c := &conn{addr: addr, net: idleConn{nc, a.Timeout}, stop: context.AfterFunc(ctx, func() { nc.Close() })}
	if a.TLS != nil {
		if c.net.Conn, err = a.handshake(ctx, nc); err != nil {
			c.stop()
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
	}
	c.r = bufio.NewReaderSize(c.net, 64<<10)
	if first != addr {
		if err := c.goTo(addr); err != nil {
			c.close()
			return nil, err
		}
	}
	if a.Password == "" {
		return c, nil
	}
	auth := []string{"AUTH", a.Password}
	if a.User != "" {
		auth = []string{"AUTH", a.User, a.Password}
	}
	if _, err := c.do(auth...); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// goTo has another node serve the connection from now on.
func (c *conn) goTo(node string) error {
	_, err := c.do("CLIENT", "OPERATOR-NODE", node)
	var refused refusal
	if errors.As(err, &refused) && !isPassing(err) {
		return mismatch{"the server runs in cluster mode, and this socket reaches only one node: use its " +
			"quorate-operator-socket (release 0.6.0 or later), or its host and port", err}
	}
	return err
}

// isSocket reports whether an address is a path.
func isSocket(addr string) bool { return filepath.IsAbs(addr) }

func (c *conn) close() {
	c.stop()
	c.net.Close()
}

// refusal is an error reply.
type refusal struct{ addr, text string }

func (r refusal) Error() string {
	text := r.addr + ": " + r.text
	if strings.HasPrefix(r.text, "ERR unknown command") {
		text += " (backup, restore and verify call commands by their own names: look for rename-command in the server's configuration)"
	}
	return text
}

// code is the first word.
func (r refusal) code() string {
	word, _, _ := strings.Cut(r.text, " ")
	return word
}

// isPassing reports whether an error may be over soon: a lost connection, an election.
// What was asked for may have happened.
func isPassing(err error) bool {
	var r refusal
	if errors.As(err, new(mismatch)) {
		return false
	}
	if !errors.As(err, &r) {
		var file *fs.PathError // its cause looks like an error of the network
		if errors.As(err, &file) {
			return false
		}
		var network net.Error
		return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, errLost) || errors.As(err, &network)
	}
	switch r.code() {
	case "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "BUSY", "UNCERTAIN", "NOREPLICAS", "READONLY", "ASK", "MISCONF":
		return true
	}
	return false
}

// moved returns where a redirection leads.
func moved(err error) (addr string, ok bool) {
	var r refusal
	if !errors.As(err, &r) || r.code() != "MOVED" {
		return "", false
	}
	words := strings.Fields(r.text)
	if len(words) < 3 {
		return "", false
	}
	// An address of IPv6 has colons, too, and no brackets.
	at := strings.LastIndexByte(words[2], ':')
	if at < 0 {
		return "", false
	}
	host := strings.Trim(words[2][:at], "[]")
	if host == "" || host == "?" { // the host that was asked
		host = hostOf(r.addr)
	}
	return net.JoinHostPort(host, words[2][at+1:]), true
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

// reply is a reply that is no error.
type reply struct {
	text  []byte // of a string, nil for null
	n     int64  // of a number
	elems []reply
}

var errBadReply = errors.New("unexpected reply from the server")

// send puts a command into the buffer.
func (c *conn) send(args ...[]byte) {
	c.out = redcon.AppendArray(c.out, len(args))
	for _, a := range args {
		c.out = redcon.AppendBulk(c.out, a)
	}
}

func (c *conn) sendWords(args ...string) {
	c.out = redcon.AppendArray(c.out, len(args))
	for _, a := range args {
		c.out = redcon.AppendBulkString(c.out, a)
	}
}

func (c *conn) flush() error {
	_, err := c.net.Write(c.out)
	if cap(c.out) > 4<<20 {
		c.out = nil
	}
	c.out = c.out[:0]
	if err != nil {
		err = c.explain(nil, err)
	}
	return err
}

// do sends a command and returns its reply; an error reply is a refusal.
func (c *conn) do(args ...string) (reply, error) {
	c.sendWords(args...)
	if err := c.flush(); err != nil {
		return reply{}, err
	}
	return c.receive()
}

// enter selects a database. It awaits the reply: what is sent behind a SELECT that is refused
// runs in another database.
func (c *conn) enter(db int) error {
	if db == c.db {
		return nil
	}
	if _, err := c.do("SELECT", strconv.Itoa(db)); err != nil {
		return fmt.Errorf("database %d: %w", db, err)
	}
	c.db = db
	return nil
}

// line reads one line without its end.
func (c *conn) line() ([]byte, error) {
	b, err := c.r.ReadSlice('\n')
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return nil, c.explain(b, err)
	}
	c.answered = true
	if err != nil {
		if errors.Is(err, bufio.ErrBufferFull) {
			err = errBadReply
		}
		return nil, err
	}
	if len(b) < 3 || b[len(b)-2] != '\r' {
		return nil, fmt.Errorf("%w: %.80q", errBadReply, b)
	}
	return b[:len(b)-2], nil
}

// maxDepth is how deep the arrays of a reply may lie in each other.
const maxDepth = 16

// receive reads one reply.
func (c *conn) receive() (reply, error) { return c.receiveIn(0) }

// receiveIn reads a reply that lies in so many arrays.
func (c *conn) receiveIn(depth int) (reply, error) {
	line, err := c.line()
	if err != nil {
		return reply{}, err
	}
	kind, text := line[0], line[1:]
	switch kind {
	case '+':
		return reply{text: append([]byte{}, text...)}, nil
	case '-':
		return reply{}, refusal{c.addr, string(text)}
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || kind != ':' && n > 1<<31 || depth > maxDepth {
		return reply{}, fmt.Errorf("%w: %.80q", errBadReply, line)
	}
	switch {
	case kind == ':':
		return reply{n: n}, nil
	case (kind == '$' || kind == '*') && n < 0:
		return reply{}, nil
	case kind == '$':
		b, err := readGrowing(c.r, int(n)+2)
		if err != nil {
			return reply{}, err
		}
		return reply{text: b[:n:n]}, nil
	case kind == '*':
		var all []reply
		var refused error
		for ; n > 0; n-- {
			e, err := c.receiveIn(depth + 1)
			if err != nil && !errors.As(err, new(refusal)) {
				return reply{}, err
			}
			refused = errors.Join(refused, err)
			all = append(all, e)
		}
		return reply{elems: all}, refused
	}
	return reply{}, fmt.Errorf("%w: %.80q", errBadReply, line)
}

// readGrowing reads n bytes, and makes room for them as they come.
func readGrowing(r io.Reader, n int) ([]byte, error) {
	const first = 1 << 20
	b := make([]byte, min(n, first))
	for have := 0; ; {
		got, err := io.ReadFull(r, b[have:])
		if have += got; err != nil || have == n {
			return b, err
		}
		b = append(make([]byte, 0, min(n, 2*have)), b...)
		b = b[:cap(b)]
	}
}

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

// errElsewhere is of what another server has.
var errElsewhere = errors.New("the key is on another server")

// isUncertain reports whether an error reply leaves open whether the command ran.
func isUncertain(err error) bool {
	var r refusal
	return errors.As(err, &r) && r.code() == "UNCERTAIN"
}
