package operations

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// TestOperatorSocket checks that the operator, and only the operator, can connect when clients are
// locked out.
func TestOperatorSocket(t *testing.T) {
	t.Parallel()
	path := filepath.Join(e2e.SocketDir(t), "operator")
	addr, p := e2e.StartNode(t, "--quorate-operator-socket", path, "--unixsocketperm", "777", "--requirepass", "secret", "--maxclients", "1")
	operator := e2e.AwaitConn(t, path, nil, "SET", "k", "1")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket's mode: %v, %v", info.Mode(), err)
	}
	is := func(conn *wire.Conn, want string, args ...string) {
		t.Helper()
		if r, err := conn.Do(args...); err != nil || !strings.Contains(string(r.Raw), want) {
			t.Errorf("%s: %q, %v, not %q", strings.Join(args, " "), r.Raw, err, want)
		}
	}
	is(operator, "+OK", "ACL", "SETUSER", "default", "off", "-@all")
	client := e2e.AwaitConn(t, addr, nil)
	is(client, "-NOAUTH", "GET", "k")
	is(e2e.Dial(t, addr, e2e.ReplyTimeout), "-ERR max number of clients reached", "PING")
	again := e2e.AwaitConn(t, path, nil, "PING")
	is(again, "(operator)", "ACL", "WHOAMI")
	is(again, " user=(operator) ", "CLIENT", "LIST")
	is(again, "$1\r\n1\r\n", "EVAL", "return redis.call('GET', KEYS[1])", "1", "k")
	is(again, "*0\r\n", "ACL", "LOG")
	is(again, "\nquorate_maxmemory_bytes 0\n", "INFO", "metrics")
	is(again, "-ERR The name '(operator)' is reserved for", "ACL", "SETUSER", "(operator)", "off")
	is(again, "-ERR CONFIG SET failed", "CONFIG", "SET", "quorate-operator-socket", path+"2")

	// The socket of a killed server is replaced, but not that of a running one.
	_, second := e2e.StartNode(t, "--quorate-operator-socket", path)
	<-second.Exited()
	if log := second.LogTail(5); !strings.Contains(log, "quorate-operator-socket "+path+": address already in use") {
		t.Errorf("a second server with the same socket: %s", log)
	}
	e2e.Must(t, p.Kill())
	e2e.Must(t, p.Start())
	e2e.Eventually(t, "the operator is served again", func() error {
		r, err := wire.Once(t.Context(), path, e2e.ReplyTimeout, "GET", "k")
		if err == nil && string(r.Str) != "1" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return err
	})
}

// TestBackupBySocket checks that the operator can take a backup even if no user has permission to.
func TestBackupBySocket(t *testing.T) {
	t.Parallel()
	dir := e2e.SocketDir(t)
	path, to := filepath.Join(dir, "operator"), filepath.Join(dir, "backup.rdb")
	e2e.StartNode(t, "--quorate-operator-socket", path, "--requirepass", "secret")
	e2e.AwaitConn(t, path, nil, "SET", "k", "1")
	e2e.MustRun(t, []string{"backup", "-s", path, "--to", to}, "keys: 1")
	e2e.AwaitConn(t, path, nil, "DEL", "k")
	e2e.MustFail(t, "data differs from the backup", "verify", "--from", to, "-s", path)
	e2e.MustRun(t, []string{"restore", "--from", to, "-s", path, "--verify"}, "restored 1 of 1 keys", "all data is there")
	e2e.MustFail(t, "-s cannot be combined with", "backup", "-s", path, "-p", "6379", "--to", to)
}

// TestBackupBySocketOfCluster checks that one node's socket lets the operator reach all nodes,
// although all users are locked out and the members accept no clients.
func TestBackupBySocketOfCluster(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t, "--quorate-operator-socket", "operator")
	path, to := filepath.Join(c.Node(0).Dir(), "operator"), filepath.Join(t.TempDir(), "backup")
	keys := 0
	for _, h := range e2e.Shards(t, c) {
		for i := range 50 {
			e2e.Text(t, c.Addr(h.Node), "SET", h.Key("k", i), "1")
			keys++
		}
	}
	operator := e2e.AwaitConn(t, path, nil, "ACL", "SETUSER", "default", "off", "-@all")
	for i := range c.Len() {
		e2e.Eventually(t, "the user is shut out", func() error {
			if r, err := e2e.Ask(c.Addr(i), "PING"); !strings.HasPrefix(string(r.Str), "NOAUTH") {
				return fmt.Errorf("%q, %v", r.Raw, err)
			}
			return nil
		})
	}
	e2e.MustRun(t, []string{"backup", "-s", path, "--to", to}, fmt.Sprint("keys: ", keys))
	e2e.MustRun(t, []string{"restore", "--from", to, "-s", path, "--flush", "--verify"}, fmt.Sprintf("restored %d of %[1]d keys", keys), "all data is there")

	id, err := operator.Do("CLUSTER", "MYID")
	e2e.Must(t, err)
	for _, node := range []string{string(id.Str), c.Addr(0), c.Addr(1)} {
		there := e2e.AwaitConn(t, path, []string{"CLIENT", "OPERATOR-NODE", node}, "ACL", "WHOAMI")
		r, err := there.Do("CONFIG", "GET", "port")
		if _, port, _ := net.SplitHostPort(c.Addr(1)); err != nil || node == c.Addr(1) && string(r.Elems[1].Str) != port {
			t.Errorf("the port of %s: %q, %v", node, r.Raw, err)
		}
	}
	if r, err := operator.Do("CLIENT", "OPERATOR-NODE", "nobody:1"); err != nil || !strings.HasPrefix(string(r.Str), "TRYAGAIN the cluster has no node") {
		t.Errorf("a node that isn't there: %q, %v", r.Raw, err)
	}
}
