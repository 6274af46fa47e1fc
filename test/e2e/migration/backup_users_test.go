package migration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// usersOf returns the users of a server in ACL file format.
func usersOf(t *testing.T, addr string, auth ...string) string {
	t.Helper()
	r, err := e2e.AskAs(t, addr, auth, "ACL", "LIST")
	e2e.Must(t, err)
	return strings.Join(r.Strings(), "\n") + "\n"
}

// sortedUsers sorts the words of each line, because redis-server lists commands in hash table
// order.
func sortedUsers(users string) string {
	var all strings.Builder
	for line := range strings.Lines(users) {
		words := strings.Fields(line)
		slices.Sort(words)
		all.WriteString(strings.Join(words, " ") + "\n")
	}
	return all.String()
}

// refuses checks that AUTH or the following command fails with the given error.
func refuses(t *testing.T, want, addr string, auth []string, command ...string) {
	t.Helper()
	if r, err := e2e.AskAs(t, addr, auth, command...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s as %q: %q %v, want %s", strings.Join(command, " "), auth, r.Str, err, want)
	}
}

// logins checks the authentication and permissions of manyUsers on one server.
func logins(t *testing.T, addr string) {
	t.Helper()
	for _, password := range []string{"secret", "second"} {
		if r, err := e2e.AskAs(t, addr, []string{"alice", password}, "ACL", "WHOAMI"); err != nil || string(r.Str) != "alice" {
			t.Errorf("alice with %s on %s: %q %v", password, addr, r.Str, err)
		}
	}
	alice := []string{"alice", "secret"}
	for _, allowed := range []string{"EXISTS a1", "SET b1 v", "GET c1"} {
		if _, err := e2e.AskAs(t, addr, alice, strings.Fields(allowed)...); err != nil && strings.Contains(err.Error(), "NOPERM") {
			t.Errorf("alice, %s on %s: %v", allowed, addr, err)
		}
	}
	for _, forbidden := range []string{"GET a1", "SET a1 v", "SET c1 v", "EXISTS d1", "ACL LIST"} {
		refuses(t, "NOPERM", addr, alice, strings.Fields(forbidden)...)
	}
	refuses(t, "WRONGPASS", addr, []string{"alice", "wrong"}, "PING")
	refuses(t, "WRONGPASS", addr, []string{"bob", "secret"}, "PING") // This user is disabled.
	refuses(t, "NOAUTH", addr, nil, "PING")
	refuses(t, "WRONGPASS", addr, []string{"secret"}, "PING")
	if _, err := e2e.AskAs(t, addr, []string{"key"}, "DBSIZE"); err != nil {
		t.Errorf("the default user on %s: %v", addr, err)
	}
}

// manyUsers defines users of all kinds, with the default user last.
func manyUsers(t *testing.T, addr string) {
	t.Helper()
	for _, user := range []string{
		"alice on >secret >second ~a* &c* +@read -get +acl|whoami (~b* +set) (%R~c* +get)",
		"bob off >secret ~* +@all -@dangerous",
		"carol on nopass skip-sanitize-payload allchannels +@all -debug +select|0",
		"dora reset on %W~d* allcommands",
		// These are the permissions that docs/backup.md requires for a backup.
		"keeper on >pw +sync +replconf +info +cluster|slots +acl|list",
		"default >key",
	} {
		e2e.Text(t, addr, append([]string{"ACL", "SETUSER"}, strings.Fields(user)...)...)
	}
}

// TestBackupUsers checks that users are backed up and restored only on request.
func TestBackupUsers(t *testing.T) {
	t.Parallel()
	c := startGroups(t, 1)
	addr := c.Addr(0)
	e2e.Eventually(t, "a key", func() error { _, err := e2e.Ask(addr, "SET", "k", "v"); return err })
	manyUsers(t, addr)
	want := usersOf(t, addr, "key")
	base := t.TempDir()
	with, without := filepath.Join(base, "with"), filepath.Join(base, "without")
	keeper := []string{"--user", "keeper", "-a", "pw"}
	e2e.MustRun(t, append([]string{"backup", "--from", addr, "--to", with, "--users"}, keeper...), "users: 6\n")
	e2e.MustRun(t, append([]string{"backup", "--from", addr, "--to", without}, keeper...))
	e2e.MustFail(t, "cannot store users", append([]string{"backup", "--from", addr, "--to", filepath.Join(base, "one.rdb"), "--users"}, keeper...)...)
	file := filepath.Join(with, "users.acl")
	b, err := os.ReadFile(file)
	e2e.Must(t, err)
	if string(b) != want || strings.Contains(want, "secret") || strings.Count(want, " #") != 5 || strings.Count(want, "\n") != 6 {
		t.Errorf("users.acl has\n%s\nthe cluster\n%s", b, want)
	}
	if st, err := os.Stat(file); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", st.Mode(), err)
	}
	files, err := os.ReadDir(without)
	e2e.Must(t, err)
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(without, f.Name()))
		e2e.Must(t, err)
		if strings.Contains(string(b), "alice") || strings.HasSuffix(f.Name(), ".acl") {
			t.Errorf("a backup that wasn't asked for users has them in %s", f.Name())
		}
	}
	e2e.MustRun(t, []string{"verify", "--from", with}, "users: 6\n")
	if out := e2e.MustRun(t, []string{"verify", "--from", without}); strings.Contains(out, "users") {
		t.Error(out)
	}

	// Restore into a cluster of another size. Every node must get the users.
	larger := harness.New(t, harness.Options{Nodes: 5, Args: []string{"--quorate-initial-groups", "2"}})
	e2e.MustRun(t, []string{"restore", "--from", with, "--to", larger.Addr(3), "--users", "--verify"}, "restored 1 of 1", "all data is there: yes",
		"users: 6, of which 6 were restored and 0 already existed\n")
	for i := range larger.Len() {
		e2e.Eventually(t, "every node has the users", func() error {
			if r, err := e2e.AskAs(t, larger.Addr(i), []string{"key"}, "ACL", "LIST"); err != nil || strings.Join(r.Strings(), "\n")+"\n" != want {
				return fmt.Errorf("%v\n%s\nwant\n%s", err, strings.Join(r.Strings(), "\n"), want)
			}
			return nil
		})
		logins(t, larger.Addr(i))
	}
	e2e.MustRun(t, []string{"restore", "--from", with, "--to", larger.Addr(0), "--users", "--replace", "-a", "key"}, "users: 6, of which 0 were restored and 6 already existed\n")

	// Restore into a node in plain mode: without requesting users, from a backup without users, and
	// with all users.
	plain := e2e.StartStandalone(t).Addr(0)
	before := usersOf(t, plain)
	e2e.MustFail(t, "contains no users", "restore", "--from", without, "--to", plain, "--users")
	e2e.MustFail(t, "contains no users", "restore", "--from", filepath.Join(without, "group-1.rdb"), "--to", plain, "--users")
	if n := keysOf(plain); n != 0 {
		t.Errorf("%d keys were restored", n)
	}
	e2e.MustRun(t, []string{"restore", "--from", with, "--to", plain})
	if got := usersOf(t, plain); got != before {
		t.Errorf("users that weren't asked for: %s", got)
	}
	e2e.MustFail(t, "the users were not restored, because restoring the data", "restore", "--from", with, "--to", plain, "--users")
	if got := usersOf(t, plain); got != before {
		t.Errorf("with a key that was there: %s", got)
	}
	e2e.MustRun(t, []string{"restore", "--from", with, "--to", plain, "--users", "--flush", "--verify"}, "users: 6, of which 6 were restored", "to keep these users after a restart")
	if got := usersOf(t, plain, "key"); got != want {
		t.Errorf("restored\n%s\nof\n%s", got, want)
	}
	logins(t, plain)

	// redis-server gets the same users from the ACL file and from a restore.
	redis := e2e.StartRedis(t, "--aclfile", file)
	if got := usersOf(t, redis, "key"); sortedUsers(got) != sortedUsers(want) {
		t.Errorf("redis-server reads\n%s\nof\n%s", got, want)
	}
	redis = e2e.StartRedis(t)
	e2e.MustRun(t, []string{"restore", "--from", with, "--to", redis, "--users"}, "users: 6, of which 6 were restored and 0 already existed\n")
	if got := usersOf(t, redis, "key"); sortedUsers(got) != sortedUsers(want) {
		t.Errorf("redis-server has\n%s\nof\n%s", got, want)
	}
}

// TestRestoreUsersOverOthers checks that a conflicting user prevents the whole restore, unless
// replacement is requested. Other users are unaffected. The restore may revoke the access of the
// tool's own user.
func TestRestoreUsersOverOthers(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		source := e2e.StartStandalone(t).Addr(0)
		e2e.Text(t, source, "SET", "k", "v")
		// The user op has more permissions on the target.
		e2e.Text(t, source, "ACL", "SETUSER", "op", "on", ">pw", "+ping")
		manyUsers(t, source)
		if _, err := e2e.AskAs(t, source, []string{"key"}, "ACL", "SETUSER", "default", "off"); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "b")
		e2e.MustRun(t, []string{"backup", "--from", source, "--to", path, "--users", "--user", "keeper", "-a", "pw"}, "users: 7\n")
		b, err := os.ReadFile(filepath.Join(path, "users.acl"))
		e2e.Must(t, err)

		c := startGroups(t, 1)
		addr := c.Addr(1)
		e2e.Eventually(t, "a key", func() error { _, err := e2e.Ask(c.Addr(0), "SET", "old", "v"); return err })
		e2e.Text(t, addr, "ACL", "SETUSER", "zoe", "on", "nopass", "+ping")
		e2e.Text(t, addr, "ACL", "SETUSER", "alice", "on", "nopass", "~mine*")
		e2e.Text(t, addr, "ACL", "SETUSER", "reader", "on", ">pw", "~*", "+@all", "-acl", "+acl|list")
		e2e.Text(t, addr, "ACL", "SETUSER", "op", "on", ">pw", "~*", "&*", "+@all")
		before := usersOf(t, addr)
		op := []string{"restore", "--from", path, "--to", addr, "--user", "op", "-a", "pw", "--users", "--flush"}
		e2e.MustFail(t, "alice, op; use --replace to overwrite them", op...)
		e2e.MustFail(t, "NOPERM", "restore", "--from", path, "--to", addr, "--user", "reader", "-a", "pw", "--users", "--flush", "--replace")
		if got := usersOf(t, addr); got != before || e2e.Text(t, c.Addr(0), "GET", "old") != "v" {
			t.Errorf("a restore that was refused has left\n%s\nof\n%s", got, before)
		}
		e2e.MustRun(t, append(op, "--replace", "--verify"), "all data is there: yes", "users: 7, of which 7 were restored and 0 already existed\n")
		refuses(t, "NOPERM", addr, []string{"op", "pw"}, "ACL", "LIST")
		refuses(t, "NOAUTH", addr, nil, "PING")
		refuses(t, "WRONGPASS", addr, []string{"key"}, "PING")
		if _, err := e2e.AskAs(t, addr, []string{"alice", "second"}, "ACL", "WHOAMI"); err != nil {
			t.Error(err)
		}
		var kept []string // existing users that are not in the backup
		for line := range strings.Lines(before) {
			if name := strings.Fields(line)[1]; name == "zoe" || name == "reader" {
				kept = append(kept, line)
			}
		}
		got := usersOf(t, addr, "keeper", "pw")
		all := append(slices.Collect(strings.Lines(string(b))), kept...)
		slices.Sort(all)
		if len(kept) != 2 || got != strings.Join(all, "") {
			t.Errorf("restored\n%s\nwant\n%s", got, strings.Join(all, ""))
		}
	})
}

// TestRestoreUsersOverFailure kills the node through which users are being restored. The restore
// finishes through another node, and does not mistake restored users for existing ones.
func TestRestoreUsersOverFailure(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		source := e2e.StartStandalone(t).Addr(0)
		n := 60
		commands := make([][]string, n)
		for i := range commands {
			name := fmt.Sprintf("user%04d", i)
			commands[i] = []string{"ACL", "SETUSER", name, "on", ">" + name, "~" + name + "*", "+@read"}
		}
		fillWith(t, source, commands)
		want := usersOf(t, source)
		path := filepath.Join(t.TempDir(), "b")
		e2e.MustRun(t, []string{"backup", "--from", source, "--to", path, "--users"}, fmt.Sprintf("users: %d\n", n+1))

		c := e2e.StartCluster(t)
		e2e.Shards(t, c)
		count := func() int {
			r, err := e2e.Ask(c.Addr(1), "ACL", "USERS")
			e2e.Must(t, err)
			return len(r.Elems)
		}
		var out string
		restored := make(chan error, 1)
		// Ends with the restore, which is waited for below.
		go func() {
			var err error
			out, err = e2e.RunQuorate("restore", "--from", path, "--to", c.Addr(0), "--users")
			restored <- err
		}()
		e2e.Eventually(t, "users come", func() error {
			if count() < 10 {
				return errors.New("not yet")
			}
			return nil
		})
		e2e.Must(t, c.Kill(0))
		if count() > n {
			flaky.Errorf(t, "the restore was over before the node could be killed")
		}
		if err := <-restored; err != nil || !strings.Contains(out, fmt.Sprintf("users: %d, of which %d were restored and 1 already existed\n", n+1, n)) {
			t.Errorf("%v\n%s", err, out)
		}
		e2e.Eventually(t, "another node has all users", func() error {
			if got := usersOf(t, c.Addr(2)); got != want {
				return fmt.Errorf("%d users", strings.Count(got, "\n"))
			}
			return nil
		})
	})
}

// TestRestoreUsersDamaged checks that a damaged users file changes nothing, and does not prevent
// restoring only the data.
func TestRestoreUsersDamaged(t *testing.T) {
	addr := e2e.StartStandalone(t).Addr(0)
	e2e.Text(t, addr, "SET", "k", "v")
	e2e.Text(t, addr, "ACL", "SETUSER", "bob", "off", ">secret")
	path := filepath.Join(t.TempDir(), "b")
	e2e.MustRun(t, []string{"backup", "--from", addr, "--to", path, "--users"}, "users: 2\n")
	e2e.Text(t, addr, "ACL", "DELUSER", "bob")
	e2e.Text(t, addr, "SET", "later", "x")
	before, digest := usersOf(t, addr), e2e.Text(t, addr, "DEBUG", "DIGEST")
	file := filepath.Join(path, "users.acl")
	whole, err := os.ReadFile(file)
	e2e.Must(t, err)
	for want, damaged := range map[string][]byte{
		"its SHA-256 differs": []byte(strings.Replace(string(whole), "bob off", "bob  on", 1)),
		"the manifest lists":  whole[:len(whole)-20],
		"no such file":        nil,
	} {
		e2e.Must(t, os.Remove(file))
		if damaged != nil {
			e2e.Must(t, os.WriteFile(file, damaged, 0o600))
		}
		e2e.MustFail(t, want, "verify", "--from", path)
		e2e.MustFail(t, want, "restore", "--from", path, "--to", addr, "--users", "--flush", "--replace")
		if got := usersOf(t, addr); got != before || e2e.Text(t, addr, "DEBUG", "DIGEST") != digest {
			t.Errorf("%s: the server has changed", want)
		}
		e2e.Must(t, os.WriteFile(file, whole, 0o600))
	}
	e2e.Must(t, os.Remove(file))
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", addr, "--flush", "--verify"}, "restored 1 of 1", "all data is there: yes", "extra: 0\n")
}
