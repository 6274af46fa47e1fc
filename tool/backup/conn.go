package backup

import (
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

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/simulated"
)

// Access describes how to connect and log in to a server.
type Access struct {
	Addr     string      // host:port, or the absolute path of a Unix socket
	User     string      // empty for the default user
	Password string      // empty to skip AUTH
	TLS      *tls.Config // nil for no TLS
	// Timeout is how long a connection may make no progress. It must allow for a server to write a
	// shard's whole file before it sends the first byte.
	Timeout time.Duration
}

// replyLimits bounds all replies except the file that follows SYNC.
var replyLimits = respclient.Limits{Buffer: 64 << 10, Length: 1 << 31, Depth: 16}

// conn is a connection to a server. It turns error replies into refusals, and explains TLS
// mismatches. Callers follow redirects themselves, so that a redirect in the middle of a pipeline
// needs only bounded memory. It is not safe for concurrent use.
type conn struct {
	addr     string
	client   *respclient.Conn
	out      []byte // commands that wait for flush
	db       int
	stop     func() bool
	answered bool // the server has sent at least one line
}

// dial connects to addr, and closes the connection when ctx ends. If a.Addr is a Unix socket, the
// other nodes of a cluster are reached through that socket too.
func (a Access) dial(ctx context.Context, addr string) (*conn, error) {
	d := net.Dialer{Timeout: min(a.Timeout, 10*time.Second)}
	network, first := "tcp", addr
	if isSocket(a.Addr) {
		network, first = "unix", a.Addr
	}
	nc, err := simulated.Dial(ctx, &d, network, first)
	if err != nil {
		return nil, err
	}
	c := &conn{addr: addr, stop: context.AfterFunc(ctx, func() { nc.Close() })}
	socket := nc
	if a.TLS != nil {
		if socket, err = a.handshake(ctx, nc); err != nil {
			c.stop()
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
	}
	c.client = respclient.New(socket, replyLimits)
	c.client.SetIdleTimeouts(a.Timeout, a.Timeout)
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

// goTo hands the connection over to another node.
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
	c.client.Socket.Close()
}

// refusal is an error reply.
type refusal struct{ addr, text string }

func (r refusal) Error() string {
	text := r.addr + ": " + r.text
	if r.unknownCommand() {
		text += " (backup, restore and verify call commands by their own names: look for rename-command in the server's configuration)"
	}
	return text
}

func (r refusal) unknownCommand() bool { return strings.HasPrefix(r.text, "ERR unknown command") }

// code returns the first word of the reply.
func (r refusal) code() string {
	word, _, _ := strings.Cut(r.text, " ")
	return word
}

// isPassing reports whether an error is transient, such as a lost connection or an election. The
// command may have run.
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

// moved returns the address in a MOVED redirect.
func moved(err error) (addr string, ok bool) {
	var r refusal
	if !errors.As(err, &r) || r.code() != "MOVED" {
		return "", false
	}
	words := strings.Fields(r.text)
	if len(words) < 3 {
		return "", false
	}
	// An IPv6 address also contains colons, and has no brackets here.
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

type reply = respclient.Reply

var errBadReply = errors.New("unexpected reply from the server")

// send queues a command for the next flush.
func (c *conn) send(args ...[]byte) { c.out = respclient.AppendCommand(c.out, args...) }

func (c *conn) sendWords(args ...string) { c.out = respclient.AppendCommand(c.out, args...) }

func (c *conn) flush() error {
	_, err := c.client.Write(c.out)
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

// enter selects a database. It waits for the reply, because commands that are pipelined after a
// failed SELECT would run in the wrong database.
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

// line reads the first line of a reply. An error reply is a refusal.
func (c *conn) line() ([]byte, error) {
	line, err := c.client.ReadLine()
	if err != nil && !errors.As(err, new(*respclient.ProtocolError)) {
		return nil, c.explain(line, err)
	}
	c.answered = true
	if err == nil && line[0] == '-' {
		return nil, refusal{c.addr, string(line[1:])}
	}
	return line, asBadReply(err)
}

// receive reads one reply. If an array contains error replies, it is returned with their refusals.
func (c *conn) receive() (reply, error) {
	line, err := c.line()
	if err != nil {
		return reply{}, err
	}
	r, err := c.client.ReadRest(line)
	if err != nil {
		return reply{}, asBadReply(err)
	}
	return r, c.refusals(r)
}

// refusals joins the error replies in r, at any depth.
func (c *conn) refusals(r reply) (err error) {
	if r.Kind == respclient.Error {
		return refusal{c.addr, string(r.Text)}
	}
	for _, elem := range r.Elems {
		err = errors.Join(err, c.refusals(elem))
	}
	return err
}

// asBadReply turns a protocol error into an errBadReply, and returns other errors unchanged.
func asBadReply(err error) error {
	if invalid, ok := errors.AsType[*respclient.ProtocolError](err); ok {
		return fmt.Errorf("%w: %.80q", errBadReply, invalid.Line)
	}
	return err
}

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

// errElsewhere is returned for a key that another server holds.
var errElsewhere = errors.New("the key is on another server")

// isUncertain reports whether an error reply leaves open whether the command ran.
func isUncertain(err error) bool {
	var r refusal
	return errors.As(err, &r) && r.code() == "UNCERTAIN"
}
