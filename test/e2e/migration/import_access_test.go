package migration

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// stock starts a redis-server and returns its address.
func stock(t *testing.T, args ...string) string {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: args}).Addr(0)
}

// replicaOf sends REPLICAOF and returns the reply without its first character.
func replicaOf(t *testing.T, addr, source string) string {
	t.Helper()
	host, port, err := net.SplitHostPort(source)
	e2e.Must(t, err)
	r, _ := e2e.Ask(addr, "REPLICAOF", host, port) // the reply may be an error
	return string(r.Str)
}

// TestMoveInAccess imports from servers that restrict access. INFO reports the obstacle, and
// existing data is kept until new data arrives.
func TestMoveInAccess(t *testing.T) {
	t.Parallel()
	old := stock(t, "--user", "default", "on", "nopass", "~*", "&*", "+@all", "--user", "copy", "on", ">secret", "+psync", "+replconf", "+ping", "--user", "other", "on", ">secret", "+ping")
	e2e.Text(t, old, "SET", "there", "1")
	closed := stock(t)
	e2e.Text(t, closed, "SET", "there", "2")
	e2e.Text(t, closed, "CONFIG", "SET", "requirepass", "secret")
	renamed := stock(t, "--rename-command", "PSYNC", "")

	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "SET", "own", "1")
	fails := func(source, want string) {
		t.Helper()
		if got := replicaOf(t, addr, source); got != "OK" {
			t.Errorf("REPLICAOF: %q", got)
		}
		e2e.Eventually(t, "INFO says "+want, e2e.ReplicationFieldIs(addr, "quorate_follow_last_error", e2e.Contains(want)))
		if got := e2e.Text(t, addr, "GET", "own"); got != "1" {
			t.Errorf("own data is %q", got)
		}
		e2e.Text(t, addr, "REPLICAOF", "NO", "ONE")
	}
	fails(closed, "masterauth is not set")
	e2e.Text(t, addr, "CONFIG", "SET", "masterauth", "wrong")
	fails(closed, "WRONGPASS")
	fails("no.such.host.invalid:6379", "no.such.host.invalid")
	fails(renamed, "unknown command")
	e2e.Text(t, addr, "CONFIG", "SET", "masterauth", "secret")
	e2e.Text(t, addr, "CONFIG", "SET", "masteruser", "other")
	fails(old, "NOPERM")

	e2e.Text(t, addr, "CONFIG", "SET", "masteruser", "copy")
	if got := replicaOf(t, addr, old); got != "OK" {
		t.Errorf("REPLICAOF with a user for replicas: %q", got)
	}
	e2e.Eventually(t, "the link is up", e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("up")))
	if got := e2e.Text(t, addr, "GET", "there"); got != "1" {
		t.Errorf("the old server's key is %q", got)
	}
	// Switch directly from one source to another.
	e2e.Text(t, addr, "CONFIG", "SET", "masteruser", "")
	if got := replicaOf(t, addr, closed); got != "OK" {
		t.Errorf("REPLICAOF with a password: %q", got)
	}
	e2e.Eventually(t, "the other server's key is here", func() error {
		r, err := e2e.Ask(addr, "GET", "there")
		if err == nil && string(r.Str) != "2" {
			err = e2e.ErrNotYet
		}
		return err
	})
}

// TestReplicaOfBeforeMasterauth checks that masterauth can be set after REPLICAOF, whether the
// primary is Redis or Quorate.
func TestReplicaOfBeforeMasterauth(t *testing.T) {
	t.Parallel()
	old := stock(t)
	ours := e2e.StartStandalone(t).Addr(0)
	for _, source := range []string{old, ours} {
		e2e.Text(t, source, "SET", "there", "1")
		e2e.Text(t, source, "CONFIG", "SET", "requirepass", "secret")
		addr := e2e.StartStandalone(t).Addr(0)
		if got := replicaOf(t, addr, source); got != "OK" {
			t.Errorf("REPLICAOF: %q", got)
		}
		e2e.Eventually(t, "INFO says what is in the way", e2e.ReplicationFieldIs(addr, "quorate_follow_last_error", e2e.Contains("masterauth is not set")))
		e2e.Text(t, addr, "CONFIG", "SET", "masterauth", "secret")
		e2e.Eventually(t, "the key is here", func() error {
			r, err := wire.Once(t.Context(), addr, e2e.ReplyTimeout, "GET", "there")
			if string(r.Str) != "1" {
				err = errors.Join(e2e.ErrNotYet, err)
			}
			return err
		})
		// From now on, the data is visible to every client, even while this server is still
		// syncing.
		e2e.Eventually(t, "the link is up", func() error {
			if r, err := wire.Once(t.Context(), addr, e2e.ReplyTimeout, "GET", "there"); err == nil && !r.IsError() && string(r.Str) != "1" {
				t.Fatalf("a key that was read is gone: %q", r.Raw)
			}
			return e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("up"))()
		})
	}
}

// TestMoveInTLS imports from a TLS-only server, and checks that an expired certificate is reported.
func TestMoveInTLS(t *testing.T) {
	t.Parallel()
	ca := e2e.NewCA(t, "moving")
	c := e2e.StartStandalone(t, append(ca.Directives(t, "own"), "--tls-replication", "yes")...)
	addr := c.Addr(0)
	e2e.Text(t, addr, "SET", "own", "1")
	for _, row := range []struct{ name, field, want string }{
		{"late", "quorate_follow_last_error", "expired"},
		{"good", "master_link_status", "up"},
	} {
		ports, err := harness.FreePorts(1, 0)
		e2e.Must(t, err)
		secure := harness.Addr(ports[0])
		_, port, _ := net.SplitHostPort(secure)
		args := append(ca.Directives(t, row.name), "--tls-port", port)
		if row.name == "late" {
			ca.Issue(t, row.name, time.Now().Add(-time.Hour))
		}
		stock(t, args...)
		if got := replicaOf(t, addr, secure); got != "OK" {
			t.Errorf("REPLICAOF: %q", got)
		}
		e2e.Eventually(t, row.name, e2e.ReplicationFieldIs(addr, row.field, e2e.Contains(row.want)))
	}
	if r := e2e.Reply(t, addr, "DBSIZE"); string(r.Raw) != ":0\r\n" {
		t.Errorf("own data beside the old server's: %s", r.Raw)
	}
}

// TestMoveInFromReplica imports from a replica, and continues when that replica is promoted.
func TestMoveInFromReplica(t *testing.T) {
	t.Parallel()
	servers := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 2, Loopback: true})
	primary, replica := servers.Addr(0), servers.Addr(1)
	e2e.Text(t, primary, "SET", "a", "1")
	if got := replicaOf(t, replica, primary); got != "OK" {
		t.Fatal(got)
	}
	e2e.Eventually(t, "the replica is there", e2e.ReplicationFieldIs(replica, "master_link_status", e2e.Contains("up")))
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	if got := replicaOf(t, addr, primary); got != "OK" {
		t.Fatal(got)
	}
	e2e.Eventually(t, "the primary is followed", e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("up")))
	e2e.Text(t, primary, "SET", "b", "2")
	has := func(key, value string) func() error {
		return func() error {
			r, err := e2e.Ask(addr, "GET", key)
			if err == nil && string(r.Str) != value {
				err = e2e.ErrNotYet
			}
			return err
		}
	}
	e2e.Eventually(t, "b is here", has("b", "2"))
	if got := replicaOf(t, addr, replica); got != "OK" {
		t.Fatal(got)
	}
	e2e.Eventually(t, "the replica is followed", e2e.ReplicationFieldIs(addr, "master_link_status", e2e.Contains("up")))
	e2e.Must(t, servers.Kill(0))
	e2e.Text(t, replica, "REPLICAOF", "NO", "ONE")
	e2e.Text(t, replica, "SET", "c", "3")
	e2e.Eventually(t, "c is here", has("c", "3"))
	if full, err := e2e.InfoOf(replica, "stats", "sync_full"); err != nil || full != "0" {
		t.Errorf("the replica has sent its whole state %s times: %v", full, err)
	}
	e2e.Must(t, servers.Restart(0))
}
