package e2e

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/tool/backup"
)

// TestRestoreMissingDatabase: the keys of a database that a server doesn't have come into no other one, and
// nothing is deleted for their sake.
func TestRestoreMissingDatabase(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.rdb")
	must(t, os.WriteFile(path, []byte("REDIS0009\xfe\x00\x00\x01a\x011\xfe\x28\x00\x05owner\x04of40\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600))
	for name, addr := range map[string]string{"quorate": startPlain(t).Addr(0), "redis-server": startRedis(t)} {
		text(t, addr, "SET", "owner", "of 0")
		for _, args := range [][]string{{"--replace"}, {"--flush"}, {"--db", "40", "--replace"}} {
			mustFail(t, "nothing was changed: database 40: ", append([]string{"restore", "--from", path, "--to", addr}, args...)...)
		}
		mustFail(t, "database 40: ", "verify", "--from", path, "--against", addr)
		if owner, keys := text(t, addr, "GET", "owner"), keysOf(addr); owner != "of 0" || keys != 1 {
			t.Errorf("%s: the key is %q now, one of %d", name, owner, keys)
		}
		mustRun(t, []string{"restore", "--from", path, "--to", addr, "--db", "0", "--verify"}, "restored 1 of 1")
	}
}

// TestRestoreWithoutPermission: a user who may do only a part of what a restore needs changes nothing.
func TestRestoreWithoutPermission(t *testing.T) {
	t.Parallel()
	source := startPlain(t)
	fillWith(t, source.Addr(0), allTypes())
	path := filepath.Join(t.TempDir(), "b")
	mustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
	for name, addr := range map[string]string{"quorate": startPlain(t).Addr(0), "redis-server": startRedis(t)} {
		text(t, addr, "SET", "there", "before")
		may := func(rules ...string) {
			t.Helper()
			text(t, addr, append([]string{"ACL", "SETUSER", "keeper", "reset", "on", ">pw", "~*"}, rules...)...)
		}
		fails := func(want string, args ...string) {
			t.Helper()
			mustFail(t, want, append([]string{"restore", "--from", path, "--to", addr, "--user", "keeper", "-a", "pw", "--flush", "--replace"}, args...)...)
			if text(t, addr, "GET", "there") != "before" {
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
			To: backup.Access{Addr: addr, User: "keeper", Password: "pw", Timeout: askTimeout}}
		many := append([]string{"+@transaction", "+@keyspace", "+@read", "+setrange", "+rpush", "+sadd", "+zadd", "+@stream"}, all...)
		may(append(many, "-@dangerous", "+restore", "+flushall", "+cluster|slots")...)
		if _, err := backup.Restore(t.Context(), o); err == nil || !strings.Contains(err.Error(), "'hset'") {
			t.Errorf("%s: %v", name, err)
		}
		if text(t, addr, "GET", "there") != "before" {
			t.Fatalf("%s: the data is gone", name)
		}
		may(all...)
		mustRun(t, []string{"restore", "--from", path, "--to", addr, "--user", "keeper", "-a", "pw", "--flush"}, "restored ")
	}
}

// TestRestoreWithoutMemory: what doesn't fit into maxmemory is refused before anything is deleted.
func TestRestoreWithoutMemory(t *testing.T) {
	source := startPlain(t)
	text(t, source.Addr(0), "DEBUG", "POPULATE", "20000", "key", "500")
	path := filepath.Join(t.TempDir(), "b.rdb")
	mustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
	to := startPlain(t, "--maxmemory", "8mb").Addr(0)
	text(t, to, "SET", "there", "before")
	mustFail(t, "is free below maxmemory", "restore", "--from", path, "--to", to, "--flush")
	if text(t, to, "GET", "there") != "before" {
		t.Error("the data is gone")
	}
	text(t, to, "CONFIG", "SET", "maxmemory", "20mb")
	mustRun(t, []string{"restore", "--from", path, "--to", to, "--flush", "--verify"}, "restored 20000 of 20000", "all data is there: yes")
}
