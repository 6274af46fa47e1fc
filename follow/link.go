package follow

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/simulated"
)

// This file implements the replica's side of Redis's replication handshake: AUTH, REPLCONF and
// PSYNC. The followed server is the external Redis-compatible server that REPLICAOF has named.

// link is a connection to the followed server. One goroutine reads, and any may write.
type link struct {
	client  *respclient.Conn
	timeout time.Duration // for each command, reply, or read of the raw stream
	mu      sync.Mutex    // held while writing
}

func newLink(conn net.Conn, timeout time.Duration) *link {
	return &link{client: respclient.New(conn, respclient.Limits{Buffer: 64 << 10}), timeout: timeout}
}

// errRefused is wrapped, together with the server's text, by the error for an error reply.
var errRefused = errors.New("the server replied")

// errAccess is returned if the server requires a different password, user or client address.
var errAccess = errors.New("no access")

// connect opens a connection and authenticates.
func connect(ctx context.Context, addr string, a Access) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	conn, err := simulated.Dial(ctx, &net.Dialer{}, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if a.TLS != nil {
		secure := tls.Client(conn, a.TLS)
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			if errors.Is(err, context.DeadlineExceeded) {
				return nil, fmt.Errorf("TLS: the handshake timed out (%w): if that server does not use TLS, "+
					"set tls-replication no on every node", err)
			}
			return nil, fmt.Errorf("TLS: %w", err)
		}
		conn = secure
	}
	l := newLink(conn, a.Timeout)
	defer context.AfterFunc(ctx, l.close)()
	if err := l.authenticate(a); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// authenticate sends the password only if the server requires it. Quorate nodes also use it to
// authenticate each other, so it must not be disclosed needlessly.
func (l *link) authenticate(a Access) error {
	_, err := l.ask("PING")
	locked := refusedWith(err, "NOAUTH", "ERR operation not permitted")
	switch {
	case refusedWith(err, "DENIED"): // protected mode
		return fmt.Errorf("%w: %w", errAccess, err)
	case err != nil && !locked && !refusedWith(err, "NOPERM"): // it is loading, or has too many clients
		return err
	case locked && a.Password == "":
		return fmt.Errorf("%w: %w (masterauth is not set)", errAccess, err)
	case a.Password == "", err == nil && a.User == "":
		return nil
	}
	args := []string{"AUTH", a.Password}
	if a.User != "" {
		args = []string{"AUTH", a.User, a.Password}
	}
	if _, err = l.ask(args...); refusedWith(err, "") {
		return fmt.Errorf("%w: masterauth: %w", errAccess, err)
	}
	return err
}

// refusedWith reports whether an error is a reply that begins with one of the words.
func refusedWith(err error, words ...string) bool {
	if !errors.Is(err, errRefused) {
		return false
	}
	_, text, _ := strings.Cut(err.Error(), errRefused.Error()+": ")
	return slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(text, w) })
}

func (l *link) close() { l.client.Socket.Close() }

// write sends a command.
func (l *link) write(args ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.client.Socket.SetWriteDeadline(time.Now().Add(l.timeout))
	return l.client.Send(args...)
}

// read reads the raw replication stream.
func (l *link) read(b []byte) (int, error) {
	l.client.Socket.SetReadDeadline(time.Now().Add(l.timeout))
	return l.client.Read(b)
}

// line reads a line. It skips the empty lines that keep the connection alive, and each of them
// restarts the timeout.
func (l *link) line() (string, error) {
	for {
		l.client.Socket.SetReadDeadline(time.Now().Add(l.timeout))
		b, err := l.client.ReadRawLine()
		if err != nil {
			return "", err
		}
		if text := strings.TrimRight(string(b), "\r\n"); text != "" {
			return text, nil
		}
	}
}

// longestReply is the size limit of a bulk reply to ask, in bytes.
const longestReply = 1 << 20

// ask sends a command and returns its reply, a line or a string.
func (l *link) ask(args ...string) (string, error) {
	if err := l.write(args...); err != nil {
		return "", err
	}
	text, err := l.line()
	switch {
	case err != nil:
		return "", err
	case text[0] == '-':
		return "", fmt.Errorf("%w: %.200s", errRefused, text[1:])
	case text[0] != '$':
		return text[1:], nil
	}
	b, err := l.client.ReadBulk([]byte(text), longestReply)
	if errors.As(err, new(*respclient.ProtocolError)) {
		return "", fmt.Errorf("unexpected reply to %s: %.40q", args[0], text)
	}
	return string(b), err
}

// likeValkey is the Valkey version whose RDB files this package reads. Unless a replica announces a
// version, Valkey 9 fails the whole transfer at the first hash that has an expiring field.
const likeValkey = "9.0.0"

// dial connects to the followed server and performs the handshake of a Redis 7.0 replica.
func (f *Follower) dial(ctx context.Context, at *fsm.Following) (*link, error) {
	f.update(func(s *Status) { s.State = Connecting })
	a := f.o.Access()
	l, err := connect(ctx, address(at), a)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, l.close)()
	f.update(func(s *Status) { s.State, s.LastIO = Handshake, time.Now() })
	// The capability "quorate" makes Quorate send all types. Other servers ignore it.
	about := [][]string{{"listening-port", strconv.Itoa(a.Port)}, {"capa", "eof", "capa", "psync2", "capa", "quorate"}, {"version", likeValkey}}
	if a.IP != "" {
		about = append(about, []string{"ip-address", a.IP})
	}
	for _, words := range about {
		// As in Redis, a server may reject options that it does not know.
		if _, err = l.ask(append([]string{"REPLCONF"}, words...)...); err != nil && !errors.Is(err, errRefused) {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// psync requests the stream from a position. If full is true, the server first sends an RDB file of
// its state at the position next.
func (l *link) psync(at fsm.Following) (next fsm.Following, full bool, err error) {
	id, from := "?", int64(-1)
	if at.ID != "" && !at.Loading() {
		id, from = at.ID, at.Offset+1
	}
	if err := l.write("PSYNC", id, strconv.FormatInt(from, 10)); err != nil {
		return at, false, err
	}
	text, err := l.line()
	if err != nil {
		return at, false, err
	}
	words := strings.Fields(text)
	switch {
	case len(words) == 0:
	case words[0] == "+CONTINUE" && id != "?":
		if len(words) > 1 {
			at.ID = words[1]
		}
		return at, false, checkID(at.ID)
	case words[0] == "+FULLRESYNC" && len(words) == 3:
		at.ID, at.DB = words[1], 0
		if at.Offset, err = strconv.ParseInt(words[2], 10, 64); err != nil || at.Offset < 0 {
			return at, false, fmt.Errorf("unexpected reply to PSYNC: %.120q", text)
		}
		return at, true, checkID(at.ID)
	case text[0] == '-':
		return at, false, fmt.Errorf("%w to PSYNC: %.200s", errRefused, text[1:])
	}
	return at, false, fmt.Errorf("unexpected reply to PSYNC: %.120q", text)
}

// checkID rejects a replication ID that cannot be stored as one word in the log.
func checkID(id string) error {
	if len(id) != 40 || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return fmt.Errorf("invalid replication ID %.60q", id)
	}
	return nil
}
