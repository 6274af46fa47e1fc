package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/wire"
)

// socketDir returns a directory with a short path, as those of sockets must be.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "socket")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// TestOperatorSocket: the operator comes in where no client does, and only he.
func TestOperatorSocket(t *testing.T) {
	t.Parallel()
	path := filepath.Join(socketDir(t), "operator")
	addr, p := startOne(t, "--quorate-operator-socket", path, "--unixsocketperm", "777", "--requirepass", "secret", "--maxclients", "1")
	operator := answers(t, path, nil, "SET", "k", "1")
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
	client := answers(t, addr, nil)
	is(client, "-NOAUTH", "GET", "k")
	is(dial(t, addr, askTimeout), "-ERR max number of clients reached", "PING")
	again := answers(t, path, nil, "PING")
	is(again, "(operator)", "ACL", "WHOAMI")
	is(again, " user=(operator) ", "CLIENT", "LIST")
	is(again, "$1\r\n1\r\n", "EVAL", "return redis.call('GET', KEYS[1])", "1", "k")
	is(again, "*0\r\n", "ACL", "LOG")
	is(again, "\nquorate_maxmemory_bytes 0\n", "INFO", "metrics")
	is(again, "-ERR The name '(operator)' is reserved for", "ACL", "SETUSER", "(operator)", "off")
	is(again, "-ERR CONFIG SET failed", "CONFIG", "SET", "quorate-operator-socket", path+"2")

	// What a killed server leaves is replaced; the socket of one that lives is not.
	_, second := startOne(t, "--quorate-operator-socket", path)
	<-second.Exited()
	if log := second.LogTail(5); !strings.Contains(log, "quorate-operator-socket "+path+": address already in use") {
		t.Errorf("a second server with the same socket: %s", log)
	}
	must(t, p.Kill())
	must(t, p.Start())
	eventually(t, "the operator is served again", func() error {
		r, err := wire.Once(t.Context(), path, askTimeout, "GET", "k")
		if err == nil && string(r.Str) != "1" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return err
	})
}

// TestBackupBySocket: where no user may take a backup, the operator does.
func TestBackupBySocket(t *testing.T) {
	t.Parallel()
	dir := socketDir(t)
	path, to := filepath.Join(dir, "operator"), filepath.Join(dir, "backup.rdb")
	startOne(t, "--quorate-operator-socket", path, "--requirepass", "secret")
	answers(t, path, nil, "SET", "k", "1")
	mustRun(t, []string{"backup", "-s", path, "--to", to}, "keys: 1")
	answers(t, path, nil, "DEL", "k")
	mustFail(t, "data differs from the backup", "verify", "--from", to, "-s", path)
	mustRun(t, []string{"restore", "--from", to, "-s", path, "--verify"}, "restored 1 of 1 keys", "all data is there")
	mustFail(t, "-s cannot be combined with", "backup", "-s", path, "-p", "6379", "--to", to)
}

// TestBackupBySocketOfCluster: one node's socket leads the operator to all nodes, though every user is shut out and members take no client.
func TestBackupBySocketOfCluster(t *testing.T) {
	t.Parallel()
	c := startNodes(t, "--quorate-operator-socket", "operator")
	path, to := filepath.Join(c.Node(0).Dir(), "operator"), filepath.Join(t.TempDir(), "backup")
	keys := 0
	for _, h := range homes(t, c) {
		for i := range 50 {
			text(t, c.Addr(h.node), "SET", h.key("k", i), "1")
			keys++
		}
	}
	operator := answers(t, path, nil, "ACL", "SETUSER", "default", "off", "-@all")
	for i := range c.Len() {
		eventually(t, "the user is shut out", func() error {
			if r, err := ask(c.Addr(i), "PING"); !strings.HasPrefix(string(r.Str), "NOAUTH") {
				return fmt.Errorf("%q, %v", r.Raw, err)
			}
			return nil
		})
	}
	mustRun(t, []string{"backup", "-s", path, "--to", to}, fmt.Sprint("keys: ", keys))
	mustRun(t, []string{"restore", "--from", to, "-s", path, "--flush", "--verify"}, fmt.Sprintf("restored %d of %[1]d keys", keys), "all data is there")

	id, err := operator.Do("CLUSTER", "MYID")
	must(t, err)
	for _, node := range []string{string(id.Str), c.Addr(0), c.Addr(1)} {
		there := answers(t, path, []string{"CLIENT", "OPERATOR-NODE", node}, "ACL", "WHOAMI")
		r, err := there.Do("CONFIG", "GET", "port")
		if _, port, _ := net.SplitHostPort(c.Addr(1)); err != nil || node == c.Addr(1) && string(r.Elems[1].Str) != port {
			t.Errorf("the port of %s: %q, %v", node, r.Raw, err)
		}
	}
	if r, err := operator.Do("CLIENT", "OPERATOR-NODE", "nobody:1"); err != nil || !strings.HasPrefix(string(r.Str), "TRYAGAIN the cluster has no node") {
		t.Errorf("a node that isn't there: %q, %v", r.Raw, err)
	}
}
