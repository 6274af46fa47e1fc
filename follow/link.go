package follow

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/fsm"
)

// link is a connection with the other server. One goroutine reads, and any may write.
type link struct {
	conn    net.Conn
	in      *bufio.Reader
	timeout time.Duration
	mu      sync.Mutex // held while something is written
}

// errRefused is returned, with what the server said, for a command that it refuses.
var errRefused = errors.New("the server replied")

// errAccess is returned when it takes another password, user or address to get in.
var errAccess = errors.New("no access")

// connect opens a connection and authenticates.
func connect(ctx context.Context, addr string, a Access) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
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
	l := &link{conn: conn, in: bufio.NewReaderSize(conn, 64<<10), timeout: a.Timeout}
	defer context.AfterFunc(ctx, l.close)()
	if err := l.authenticate(a); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// authenticate says the password if the server wants one: several nodes of ours prove to each other that they know it,
// and nobody else is to hear it without need.
func (l *link) authenticate(a Access) error {
	_, err := l.ask("PING")
	locked := refusedWith(err, "NOAUTH", "ERR operation not permitted")
	switch {
	case refusedWith(err, "DENIED"): // protected mode
		return fmt.Errorf("%w: %w", errAccess, err)
	case err != nil && !locked && !refusedWith(err, "NOPERM"): // it loads, or has too many clients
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

// refusedWith reports whether an error is a reply that begins with one of some words.
func refusedWith(err error, words ...string) bool {
	if !errors.Is(err, errRefused) {
		return false
	}
	_, text, _ := strings.Cut(err.Error(), errRefused.Error()+": ")
	return slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(text, w) })
}

func (l *link) close() { l.conn.Close() }

// write sends a command.
func (l *link) write(args ...string) error {
	b := redcon.AppendArray(nil, len(args))
	for _, a := range args {
		b = redcon.AppendBulkString(b, a)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn.SetWriteDeadline(time.Now().Add(l.timeout))
	_, err := l.conn.Write(b)
	return err
}

// line reads a line. The newlines by which a server says that it is still there are left out.
func (l *link) line() (string, error) {
	for {
		l.conn.SetReadDeadline(time.Now().Add(l.timeout))
		b, err := l.in.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		if text := strings.TrimRight(string(b), "\r\n"); text != "" {
			return text, nil
		}
	}
}

// longestReply bounds a string that a server answers a question with.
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
	n, err := strconv.Atoi(text[1:])
	if err != nil || n < 0 || n > longestReply {
		return "", fmt.Errorf("unexpected reply to %s: %.40q", args[0], text)
	}
	b := make([]byte, n+2)
	_, err = io.ReadFull(l.in, b)
	return string(b[:n]), err
}

// likeValkey is the version of Valkey whose files are read here. To who doesn't say one, Valkey 9 sends no hash with a field that expires, and
// the whole file fails.
const likeValkey = "9.0.0"

// dial connects with the server that a state follows and presents this one as a replica of Redis 7.0 would.
func (f *Follower) dial(ctx context.Context, at *fsm.Following) (*link, error) {
	f.update(func(s *Status) { s.State = Connecting })
	a := f.o.Access()
	l, err := connect(ctx, address(at), a)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, l.close)()
	f.update(func(s *Status) { s.State, s.LastIO = Handshake, time.Now() })
	about := [][]string{{"listening-port", strconv.Itoa(a.Port)}, {"capa", "eof", "capa", "psync2"}, {"version", likeValkey}}
	if a.IP != "" {
		about = append(about, []string{"ip-address", a.IP})
	}
	for _, words := range about {
		// As in Redis, servers that don't know one of these go without.
		if _, err = l.ask(append([]string{"REPLCONF"}, words...)...); err != nil && !errors.Is(err, errRefused) {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// psync asks for the stream from a place on. full: the server sends a file first, of the place that is returned.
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

// checkID refuses what would be no word of the log.
func checkID(id string) error {
	if len(id) != 40 || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return fmt.Errorf("invalid replication ID %.60q", id)
	}
	return nil
}
