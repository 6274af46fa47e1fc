package security

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestRequirepassHolds checks that a successful CONFIG SET requirepass takes effect, regardless of
// earlier changes to the default user.
func TestRequirepassHolds(t *testing.T) {
	t.Parallel()
	for _, cluster := range []string{"no", "yes"} {
		addr, _ := e2e.StartNode(t, "--requirepass", "a", "--cluster-enabled", cluster)
		admin := e2e.AwaitConn(t, addr, []string{"AUTH", "a"}, "SET", "k", "1")
		do := func(want string, args ...string) {
			t.Helper()
			if r, err := admin.Do(args...); err != nil || !strings.HasPrefix(string(r.Raw), want) {
				t.Fatalf("cluster-enabled %s: %s: %q, %v, not %q", cluster, strings.Join(args, " "), r.Raw, err, want)
			}
		}
		accepts := func(password, want string) {
			t.Helper()
			if r, err := e2e.Dial(t, addr, e2e.ReplyTimeout).Do("AUTH", password); err != nil || !strings.HasPrefix(string(r.Raw), want) {
				t.Errorf("cluster-enabled %s: AUTH %s: %q, %v, not %q", cluster, password, r.Raw, err, want)
			}
		}
		do("+OK", "ACL", "SETUSER", "default", "nopass")
		do("+OK", "CONFIG", "SET", "requirepass", "a") // the directive's current value
		if r, err := e2e.Dial(t, addr, e2e.ReplyTimeout).Do("PING"); err != nil || !strings.HasPrefix(string(r.Raw), "-NOAUTH") {
			t.Errorf("cluster-enabled %s: without a password: %q, %v", cluster, r.Raw, err)
		}
		accepts("a", "+OK")
		do("+OK", "ACL", "SETUSER", "default", "resetpass", ">b")
		// A failed CONFIG SET changes nothing, not even briefly.
		do("-ERR CONFIG SET failed", "CONFIG", "SET", "requirepass", "c", "appendonly", "yes", "bind", "192.0.2.1")
		accepts("b", "+OK")
		accepts("c", "-WRONGPASS")
		do("+OK", "ACL", "SETUSER", "default", "off")
		do("-ERR CONFIG SET failed (possibly related to argument 'requirepass') - the default user is off", "CONFIG", "SET", "requirepass", "c")
		do("+OK", "ACL", "SETUSER", "default", "on")
		do("+OK", "CONFIG", "SET", "requirepass", "c")
		accepts("c", "+OK")
		accepts("b", "-WRONGPASS")
	}
}

// TestRequirepassOverruled checks that the server reports at startup if the configured password
// does not work or is not needed.
func TestRequirepassOverruled(t *testing.T) {
	t.Parallel()
	warned := func(p *harness.Process, texts ...string) error {
		log, err := os.ReadFile(p.LogPath())
		if err == nil && slices.ContainsFunc(append(texts, "[WARN]"), func(s string) bool { return !strings.Contains(string(log), s) }) {
			err = os.ErrNotExist
		}
		return err
	}
	users := filepath.Join(t.TempDir(), "users.acl")
	e2e.Must(t, os.WriteFile(users, []byte("user default on nopass ~* &* +@all\n"), 0o600))
	_, p := e2e.StartNode(t, "--requirepass", "a", "--aclfile", users)
	e2e.Eventually(t, "the ACL file is named", func() error { return warned(p, "requirepass has no effect", "aclfile") })

	addr, p := e2e.StartNode(t, "--requirepass", "a", "--cluster-enabled", "yes")
	admin := e2e.AwaitConn(t, addr, []string{"AUTH", "a"}, "SET", "k", "1")
	r, err := admin.Do("CONFIG", "SET", "requirepass", "b")
	if err != nil || r.IsError() {
		t.Fatal(r, err)
	}
	if warned(p, "requirepass has no effect") == nil {
		t.Error("a password in force is said to have no effect")
	}
	e2e.Must(t, p.Stop(e2e.Timeout))
	e2e.Must(t, p.Start())
	e2e.AwaitConn(t, addr, []string{"AUTH", "b"}, "GET", "k")
	e2e.Eventually(t, "the cluster's setting is named", func() error { return warned(p, "the cluster's setting overrides", "directive=requirepass") })
}
