package e2e

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// Ask sends one command on a new connection. An error reply is also returned as an error.
func Ask(addr string, args ...string) (wire.Reply, error) {
	return wire.Once(context.Background(), addr, ReplyTimeout, args...)
}

// Transient reports whether a command was refused because the node is loading or does not currently
// lead the shard. On a busy machine, a node can lose its leadership at any time and regain it
// later.
func Transient(r wire.Reply) bool {
	if !r.IsError() {
		return false
	}
	switch code, _, _ := strings.Cut(string(r.Str), " "); code {
	case "MOVED", "TRYAGAIN", "CLUSTERDOWN", "LOADING":
		return true
	}
	return false
}

// Uncertain reports whether the outcome of a command is unknown because the leader changed.
func Uncertain(r wire.Reply) bool {
	return r.IsError() && strings.HasPrefix(string(r.Str), "UNCERTAIN ")
}

// mayRepeat reports whether a failed command can be retried, because it was not executed or is
// idempotent.
func mayRepeat(r wire.Reply, args []string) bool {
	switch args[0] {
	case "SET", "MSET", "HSET", "SADD", "DEL", "FLUSHALL":
		return Transient(r) || Uncertain(r)
	}
	return Transient(r)
}

// Text is like Reply, and returns the reply as a string.
func Text(t *testing.T, addr string, args ...string) string {
	t.Helper()
	return string(Reply(t, addr, args...).Str)
}

// Reply is like AskWithRetry, and fails the test on an error.
func Reply(t *testing.T, addr string, args ...string) wire.Reply {
	t.Helper()
	r, err := AskWithRetry(addr, args...)
	if err != nil {
		flaky.FatalIfLate(t, err)
		t.Fatalf("%s on %s: %v", strings.Join(args, " "), addr, err)
	}
	return r
}

// AskWithRetry is like Ask, but retries transient errors until Timeout passes.
func AskWithRetry(addr string, args ...string) (r wire.Reply, err error) {
	poll.Holds(context.Background(), Timeout, func() bool {
		r, err = Ask(addr, args...)
		return err == nil || !mayRepeat(r, args)
	})
	return r, err
}

// AskAs is like Ask, but first sends AUTH with the arguments in auth, if there are any.
func AskAs(t *testing.T, addr string, auth []string, command ...string) (wire.Reply, error) {
	t.Helper()
	c, err := wire.Dial(t.Context(), addr, ReplyTimeout)
	Must(t, err)
	defer c.Close()
	if len(auth) > 0 {
		if r, err := c.Do(append([]string{"AUTH"}, auth...)...); err != nil || r.IsError() {
			return r, errors.Join(err, errors.New(string(r.Str)))
		}
	}
	r, err := c.Do(command...)
	if err == nil && r.IsError() {
		err = errors.New(string(r.Str))
	}
	return r, err
}

// AwaitText repeats a command after any error, and returns the first successful reply as a string.
func AwaitText(t *testing.T, addr string, args ...string) (reply string) {
	t.Helper()
	Eventually(t, strings.Join(args, " "), func() error {
		r, err := Ask(addr, args...)
		if err == nil && r.IsError() {
			err = errors.New(string(r.Str))
		}
		reply = string(r.Str)
		return err
	})
	return reply
}

// OnCluster repeats a command until it succeeds, and follows MOVED redirects.
func OnCluster(t *testing.T, addr string, args ...string) (r wire.Reply) {
	t.Helper()
	Eventually(t, strings.Join(args, " "), func() (err error) {
		r, err = Ask(addr, args...)
		for range 3 {
			words := strings.Fields(string(r.Str))
			if !r.IsError() || len(words) != 3 || words[0] != "MOVED" {
				break
			}
			r, err = wire.Once(context.Background(), words[2], ReplyTimeout, args...)
		}
		return err
	})
	return r
}

// Do is like Reply on an existing connection. It discards push messages that precede the reply.
func Do(t *testing.T, conn *wire.Conn, args ...string) wire.Reply {
	t.Helper()
	var r wire.Reply
	var err error
	poll.Holds(context.Background(), Timeout, func() bool {
		r, err = conn.Do(args...)
		for err == nil && r.Kind == '>' {
			r, err = conn.Receive()
		}
		return err != nil || !mayRepeat(r, args)
	})
	if err != nil || r.IsError() {
		flaky.FatalIfLate(t, err)
		t.Fatalf("%s: %s %v", strings.Join(args, " "), r.Raw, err)
	}
	return r
}

// Dial opens a connection that is closed when the test ends.
func Dial(t *testing.T, addr string, timeout time.Duration) *wire.Conn {
	t.Helper()
	conn, err := wire.Dial(context.Background(), addr, timeout)
	Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// DialNode returns a new connection to a node.
func DialNode(t *testing.T, c *harness.Cluster, node int) *wire.Conn {
	t.Helper()
	conn, err := wire.Dial(context.Background(), c.Addr(node), Timeout)
	Must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// DialAll returns a new connection to each node.
func DialAll(t *testing.T, c *harness.Cluster) []*wire.Conn {
	t.Helper()
	var conns []*wire.Conn
	for i := range c.Len() {
		conn, err := wire.Dial(context.Background(), c.Addr(i), Timeout)
		Must(t, err)
		t.Cleanup(func() { conn.Close() })
		conns = append(conns, conn)
	}
	return conns
}

// AwaitConn reconnects until the optional login command and the command in args both succeed, and
// returns that connection.
func AwaitConn(t *testing.T, addr string, login []string, args ...string) *wire.Conn {
	t.Helper()
	var conn *wire.Conn
	Eventually(t, addr+" answers", func() error {
		c, err := wire.Dial(t.Context(), addr, ReplyTimeout)
		if err != nil {
			return err
		}
		for _, command := range [][]string{login, args} {
			if len(command) == 0 {
				continue
			}
			r, err := c.Do(command...)
			if err == nil && r.IsError() {
				err = errors.New(string(r.Str))
			}
			if err != nil {
				_ = c.Close()
				return err
			}
		}
		conn = c
		return nil
	})
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// ExpectReply reads the next reply or push message and compares its bytes with want.
func ExpectReply(t *testing.T, conn *wire.Conn, what, want string) {
	t.Helper()
	if r, err := conn.Receive(); err != nil || string(r.Raw) != want {
		t.Errorf("%s: %q %v, want %q", what, r.Raw, err, want)
	}
}

// Pipelined sends n commands in batches. It repeats a whole batch if a command fails, for example
// because the node briefly lost its leadership.
func Pipelined(t *testing.T, addr string, n int, command func(i int) []string) {
	t.Helper()
	conn, err := wire.Dial(t.Context(), addr, Timeout)
	Must(t, err)
	defer conn.Close()
	const batch = 500
	for i := 0; i < n; i += batch {
		Eventually(t, "a batch is written", func() (failed error) {
			for j := i; j < min(i+batch, n); j++ {
				conn.Send(command(j)...)
			}
			Must(t, conn.Flush())
			for range min(batch, n-i) {
				r, err := conn.Receive()
				Must(t, err)
				if r.IsError() {
					failed = errors.New(string(r.Str))
				}
			}
			return failed
		})
	}
}

// ReplicaOf makes the server at addr a replica of another server.
func ReplicaOf(t *testing.T, addr, of string) {
	t.Helper()
	host, port, err := net.SplitHostPort(of)
	Must(t, err)
	if r := Reply(t, addr, "REPLICAOF", host, port); string(r.Raw) != "+OK\r\n" {
		t.Fatalf("REPLICAOF: %q", r.Raw)
	}
}
