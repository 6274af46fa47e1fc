package migration

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/tool/backup"
)

// TestRestoreMissingDatabase restores keys of a database that the target lacks. They must not end
// up in another database, and nothing may be deleted.
func TestRestoreMissingDatabase(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.rdb")
	e2e.Must(t, os.WriteFile(path, []byte("REDIS0009\xfe\x00\x00\x01a\x011\xfe\x28\x00\x05owner\x04of40\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600))
	for name, addr := range map[string]string{"quorate": e2e.StartStandalone(t).Addr(0), "redis-server": e2e.StartRedis(t)} {
		e2e.Text(t, addr, "SET", "owner", "of 0")
		for _, args := range [][]string{{"--replace"}, {"--flush"}, {"--db", "40", "--replace"}} {
			e2e.MustFail(t, "nothing was changed: database 40: ", append([]string{"restore", "--from", path, "--to", addr}, args...)...)
		}
		e2e.MustFail(t, "database 40: ", "verify", "--from", path, "--against", addr)
		if owner, keys := e2e.Text(t, addr, "GET", "owner"), keysOf(addr); owner != "of 0" || keys != 1 {
			t.Errorf("%s: the key is %q now, one of %d", name, owner, keys)
		}
		e2e.MustRun(t, []string{"restore", "--from", path, "--to", addr, "--db", "0", "--verify"}, "restored 1 of 1")
	}
}

// TestRestoreWithoutPermission checks that a restore changes nothing if its user has only some of
// the required permissions.
func TestRestoreWithoutPermission(t *testing.T) {
	t.Parallel()
	source := e2e.StartStandalone(t)
	fillWith(t, source.Addr(0), allTypes())
	path := filepath.Join(t.TempDir(), "b")
	e2e.MustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
	for name, addr := range map[string]string{"quorate": e2e.StartStandalone(t).Addr(0), "redis-server": e2e.StartRedis(t)} {
		e2e.Text(t, addr, "SET", "there", "before")
		may := func(rules ...string) {
			t.Helper()
			e2e.Text(t, addr, append([]string{"ACL", "SETUSER", "keeper", "reset", "on", ">pw", "~*"}, rules...)...)
		}
		fails := func(want string, args ...string) {
			t.Helper()
			e2e.MustFail(t, want, append([]string{"restore", "--from", path, "--to", addr, "--user", "keeper", "-a", "pw", "--flush", "--replace"}, args...)...)
			if e2e.Text(t, addr, "GET", "there") != "before" {
				t.Fatalf("%s: the data is gone, and %s", name, want)
			}
		}
		all := []string{"+cluster|slots", "+restore", "+flushall", "+function|list", "+function|load", "+function|flush"}
		for i, without := range []string{"'restore'", "'flushall'", "'function|list'", "'function|load'", "'function|flush'"} {
			may(append(append([]string{}, all[:i+1]...), all[i+2:]...)...)
			fails(without)
		}
		may(append([]string{"resetkeys", "~s*", "~[^s]*a*"}, all...)...)
		fails("access one of the keys")
		may(append(all, "+info")...)
		fails("'dump'", "--verify")

		// Large values need other commands.
		o := backup.RestoreOptions{From: path, DB: -1, Flush: true, Progress: io.Discard, LargeFrom: 10000,
			To: backup.Access{Addr: addr, User: "keeper", Password: "pw", Timeout: e2e.ReplyTimeout}}
		many := append([]string{"+@transaction", "+@keyspace", "+@read", "+setrange", "+rpush", "+sadd", "+zadd", "+@stream"}, all...)
		may(append(many, "-@dangerous", "+restore", "+flushall", "+cluster|slots")...)
		if _, err := backup.Restore(t.Context(), o); err == nil || !strings.Contains(err.Error(), "'hset'") {
			t.Errorf("%s: %v", name, err)
		}
		if e2e.Text(t, addr, "GET", "there") != "before" {
			t.Fatalf("%s: the data is gone", name)
		}
		may(all...)
		e2e.MustRun(t, []string{"restore", "--from", path, "--to", addr, "--user", "keeper", "-a", "pw", "--flush"}, "restored ")
	}
}

// TestRestoreWithoutMemory checks that a backup that exceeds maxmemory is refused before anything
// is deleted.
func TestRestoreWithoutMemory(t *testing.T) {
	source := e2e.StartStandalone(t)
	e2e.Text(t, source.Addr(0), "DEBUG", "POPULATE", "20000", "key", "500")
	path := filepath.Join(t.TempDir(), "b.rdb")
	e2e.MustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
	to := e2e.StartStandalone(t, "--maxmemory", "8mb").Addr(0)
	e2e.Text(t, to, "SET", "there", "before")
	e2e.MustFail(t, "is free below maxmemory", "restore", "--from", path, "--to", to, "--flush")
	if e2e.Text(t, to, "GET", "there") != "before" {
		t.Error("the data is gone")
	}
	e2e.Text(t, to, "CONFIG", "SET", "maxmemory", "20mb")
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", to, "--flush", "--verify"}, "restored 20000 of 20000", "all data is there: yes")
}
