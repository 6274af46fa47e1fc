package migration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
	"github.com/quorate/quorate/tool/backup"
)

// allTypes provides commands that create short and long values of every type, with and without
// expiry. A key that ends in + uses the large encoding.
func allTypes() (commands [][]string) {
	add := func(args ...string) { commands = append(commands, args) }
	long := strings.Repeat("long text ", 50)
	add("SET", "string", "text")
	add("SET", "integer", "-12345", "PXAT", "4000000000123")
	add("SET", "float", "3.0e10")
	add("SET", "string+", strings.Repeat(long, 100))
	add("SETRANGE", "binary", "3", "\x00\xff\r\n")
	add("PFADD", "hll", "a", "b", "c")
	add("SETBIT", "bits", "100001", "1")
	add("SADD", "set of integers", "1", "-5", "70000000000")
	add("SADD", "set", "1", "b", "")
	add("HSET", "hash", "f", "v", "1", "2")
	add("RPUSH", "list", "1", "b", "", "b")
	add("ZADD", "zset", "1", "a", "-inf", "b", "inf", "c", "0.1", "d", "-0", "e")
	add("GEOADD", "geo", "13.361389", "38.115556", "Palermo")
	for i := range 600 {
		n := strconv.Itoa(i)
		add("SADD", "set of integers+", n)
		add("SADD", "set+", "member "+n)
		add("HSET", "hash+", "field "+n, long)
		add("RPUSH", "list+", n, long)
		add("ZADD", "zset+", n+".25", "member "+n)
		add("XADD", "stream+", n+"-1", "field", long, "n", n)
	}
	add("RPUSH", "list of large", strings.Repeat("x", 100000), strings.Repeat("y", 9000))
	add("EXPIREAT", "hash+", "4000000000")
	add("XADD", "stream", "5-1", "a", "b", "c", "d")
	add("XADD", "stream", "5-2", "a", "b")
	add("XADD", "stream", "7-0", "x", "y")
	add("XGROUP", "CREATE", "stream", "group", "0")
	add("XGROUP", "CREATE", "stream", "idle", "5-1", "ENTRIESREAD", "1")
	add("XREADGROUP", "GROUP", "group", "consumer", "COUNT", "2", "STREAMS", "stream", ">")
	add("XREADGROUP", "GROUP", "group", "other", "COUNT", "1", "STREAMS", "stream", ">")
	add("XGROUP", "CREATE", "stream+", "group", "0")
	add("XREADGROUP", "GROUP", "group", "consumer", "COUNT", "300", "STREAMS", "stream+", ">")
	add("XACK", "stream+", "group", "5-1", "17-1")
	add("XDEL", "stream+", "5-1")
	add("XADD", "empty stream", "1-1", "a", "b")
	add("XDEL", "empty stream", "1-1")
	add("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
	return commands
}

// fillWith runs commands on one server.
func fillWith(t *testing.T, addr string, commands [][]string) {
	t.Helper()
	c, err := wire.Dial(t.Context(), addr, e2e.ReplyTimeout)
	e2e.Must(t, err)
	defer c.Close()
	for _, args := range commands {
		c.Send(args...)
	}
	e2e.Must(t, c.Flush())
	for _, args := range commands {
		r, err := c.Receive()
		e2e.Must(t, err)
		if r.IsError() {
			t.Fatalf("%s: %s", strings.Join(args[:2], " "), r.Str)
		}
	}
}

// digests returns DEBUG DIGEST-VALUE for each key in one database of a server.
func digests(t *testing.T, addr string, keys []string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, k := range keys {
		r, err := wire.Once(t.Context(), addr, e2e.ReplyTimeout, "DEBUG", "DIGEST-VALUE", k)
		e2e.Must(t, err)
		all[k] = r.Strings()[0]
	}
	return all
}

// rdbOf saves the data of a redis-server and returns the path of the file.
func rdbOf(t *testing.T, addr string) string {
	t.Helper()
	e2e.Text(t, addr, "SAVE")
	r, err := e2e.Ask(addr, "CONFIG", "GET", "dir")
	e2e.Must(t, err)
	return filepath.Join(r.Strings()[1], "dump.rdb")
}

// TestRestoreOfRedis restores a Redis RDB file with all types into a cluster and a standalone
// server, sending values both whole and in chunks.
func TestRestoreOfRedis(t *testing.T) {
	t.Parallel()
	redis := e2e.StartRedis(t, "--maxmemory-policy", "allkeys-lfu", "--maxmemory", "1gb")
	fillWith(t, redis, allTypes())
	for range 100 {
		e2e.Text(t, redis, "GET", "string")
	}
	path := rdbOf(t, redis)
	r, err := e2e.Ask(redis, "KEYS", "*")
	e2e.Must(t, err)
	keys := r.Strings()
	if len(keys) < 20 {
		t.Fatalf("keys: %q", keys)
	}
	want := digests(t, redis, keys)

	c := e2e.StartCluster(t)
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", c.Addr(1), "--verify"},
		fmt.Sprintf("restored %d of %d keys", len(keys), len(keys)), "all data is there: yes", "extra: 0\n", "function libraries missing or different: 0")
	hs := e2e.Shards(t, c)
	for i, h := range hs {
		var own []string
		for _, k := range keys {
			if h.Holds(k) {
				own = append(own, k)
			}
		}
		for k, d := range digests(t, c.Addr(i), own) {
			if d != want[k] {
				t.Errorf("%s in the cluster: digest %s, want %s", k, d, want[k])
			}
		}
		e2e.Eventually(t, "the function is there", func() error {
			// This fails on a node that currently leads no shard.
			r, err := e2e.Ask(c.Addr(i), "FCALL", "seven", "0")
			if err == nil && string(r.Str) != "7" {
				t.Errorf("FCALL: %q", r.Str)
			}
			return err
		})
	}

	// Values above a size limit are sent in chunks, with different commands. The temporary keys in
	// which they are assembled must not remain.
	plain := e2e.StartStandalone(t, "--maxmemory-policy", "allkeys-lfu")
	o := backup.RestoreOptions{From: path, DB: -1, Progress: io.Discard, LargeFrom: 1,
		To: backup.Access{Addr: plain.Addr(0), Timeout: e2e.ReplyTimeout}}
	want = digests(t, redis, keys)
	done, err := backup.Restore(t.Context(), o)
	e2e.Must(t, err)
	if done.Pieces < 6 || done.Written != int64(len(keys)) {
		t.Errorf("%d of %d keys, %d in pieces", done.Written, len(keys), done.Pieces)
	}
	e2e.MustRun(t, []string{"verify", "--from", path, "--against", plain.Addr(0)}, "all data is there: yes", "extra: 0\n")
	for k, d := range digests(t, plain.Addr(0), keys) {
		if d != want[k] {
			t.Errorf("%s in pieces: digest %s, want %s", k, d, want[k])
		}
	}
	o.Replace = false
	if done, err = backup.Restore(t.Context(), o); err != nil || done.Busy != int64(len(keys)) {
		t.Errorf("a second time: %v, %d are there", err, done.Busy)
	}
	// The access frequency of a key is restored too.
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", plain.Addr(0), "--replace"})
	r, err = e2e.Ask(plain.Addr(0), "OBJECT", "FREQ", "string")
	e2e.Must(t, err)
	if n, _ := r.Int(); n < 6 {
		t.Errorf("OBJECT FREQ: %d", n)
	}
}

// TestBackupOfRedis checks that an attempt to back up redis-server points to Redis's own method.
func TestBackupOfRedis(t *testing.T) {
	e2e.MustFail(t, "redis-cli --rdb", "backup", "--from", e2e.StartRedis(t), "--to", filepath.Join(t.TempDir(), "x"))
}

// TestRestoreDatabases checks that a cluster accepts only one database, and a standalone server all
// of them.
func TestRestoreDatabases(t *testing.T) {
	t.Parallel()
	redis := e2e.StartRedis(t)
	fillWith(t, redis, [][]string{{"SET", "k", "in 0"}, {"SELECT", "3"}, {"SET", "k", "in 3"}, {"SET", "l", "in 3"}, {"SELECT", "9"}, {"SET", "m", "x"}})
	path := rdbOf(t, redis)
	plain, c := e2e.StartStandalone(t), e2e.StartCluster(t)
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", plain.Addr(0), "--verify"}, "restored 4 of 4", "extra: 0\n", "all data is there: yes")
	e2e.MustRun(t, []string{"verify", "--from", path, "--against", redis}, "databases: 0 3 9\n  the numbers of those that have keys\n", "all data is there: yes", "extra: 0\n")
	e2e.MustFail(t, "a cluster has only database 0", "restore", "--from", path, "--to", c.Addr(0))
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", c.Addr(0), "--db", "3", "--verify"}, "restored 2 of 2", "all data is there: yes", "extra: 0\n")
	e2e.MustRun(t, []string{"backup", "--from", plain.Addr(0), "--to", path + ".4.rdb"}, "keys: 4")
	e2e.MustRun(t, []string{"verify", "--from", path + ".4.rdb", "--against", redis}, "all data is there: yes", "extra: 0\n")
}

// TestRestoreDamaged checks that a backup with any kind of damage changes nothing.
func TestRestoreDamaged(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	fillWith(t, addr, allTypes())
	dir := t.TempDir()
	tree, single := filepath.Join(dir, "tree"), filepath.Join(dir, "single.rdb")
	e2e.MustRun(t, []string{"backup", "--from", addr, "--to", tree})
	e2e.MustRun(t, []string{"backup", "--from", addr, "--to", single})
	e2e.Text(t, addr, "SET", "later", "x")
	digest := e2e.Text(t, addr, "DEBUG", "DIGEST")
	group, manifest := filepath.Join(tree, "group-1.rdb"), filepath.Join(tree, "manifest.json")
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte { b[(at+len(b))%len(b)] ^= 0x20; return b }
	}
	for _, d := range []struct {
		from, file string
		damage     func(b []byte) []byte
		want       string
	}{
		{single, single, func(b []byte) []byte { return b[:len(b)/2] }, "unexpected EOF"},
		{single, single, func(b []byte) []byte { return b[:len(b)-1] }, "unexpected EOF"},
		{single, single, flip(20000), ""},
		{single, single, flip(-1), "wrong RDB checksum"},
		{single, single, func(b []byte) []byte { return append(b[:len(b)-8], 0, 0, 0, 0, 0, 0, 0, 0) }, "wrong RDB checksum"},
		{single, single, func([]byte) []byte { return nil }, "unexpected EOF"},
		{tree, group, func(b []byte) []byte { return b[:len(b)/2] }, "the manifest lists"},
		{tree, group, flip(20000), ""},
		{tree, group, func([]byte) []byte { b, _ := os.ReadFile(single); return b }, "the manifest lists"},
		{tree, group, nil, "no such file"},
		{tree, manifest, nil, "is not a backup"},
		{tree, manifest, func(b []byte) []byte { return b[:len(b)/2] }, "the manifest is damaged"},
		{tree, manifest, func(b []byte) []byte { return []byte(strings.Replace(string(b), `"index": `, `"index": 1`, 1)) }, "its checksum does not match"},
		{tree, manifest, func(b []byte) []byte {
			return []byte(strings.Replace(string(b), `"format": 1`, `"format": 9`, 1))
		}, "has format 9"},
	} {
		whole, err := os.ReadFile(d.file)
		e2e.Must(t, err)
		e2e.Must(t, os.Remove(d.file))
		if d.damage != nil {
			e2e.Must(t, os.WriteFile(d.file, d.damage(append([]byte{}, whole...)), 0o600))
		}
		e2e.MustFail(t, d.want, "restore", "--from", d.from, "--to", addr, "--flush", "--replace")
		e2e.MustFail(t, d.want, "verify", "--from", d.from)
		e2e.Must(t, os.WriteFile(d.file, whole, 0o600))
		if now := e2e.Text(t, addr, "DEBUG", "DIGEST"); now != digest {
			t.Fatalf("%s damaged: the server has changed", d.file)
		}
	}
	e2e.MustRun(t, []string{"restore", "--from", tree, "--to", addr, "--flush", "--verify"}, "all data is there: yes", "extra: 0\n")
	e2e.MustFail(t, "no such file", "restore", "--from", filepath.Join(dir, "nothing"), "--to", addr)
}

// TestRestoreOverFailure checks that a killed restore can be repeated. If a leader is killed
// instead, the restore continues and does not mistake its own keys for existing ones.
func TestRestoreOverFailure(t *testing.T) {
	t.Parallel()
	source := e2e.StartStandalone(t, "--appendfsync", "no")
	n := e2e.Scaled(120000, 40000)
	e2e.Text(t, source.Addr(0), "DEBUG", "POPULATE", strconv.Itoa(n), "key", "200")
	path := filepath.Join(t.TempDir(), "b.rdb")
	e2e.MustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
	e2e.Must(t, source.Stop())

	// With the short timeout of other tests, the load of a restore can cause unplanned failovers.
	c := e2e.StartCluster(t, harness.Patient...)
	e2e.Shards(t, c)
	begin := func(args ...string) (*exec.Cmd, *e2e.Output) {
		t.Helper()
		binary, err := harness.Binary()
		e2e.Must(t, err)
		cmd := exec.CommandContext(t.Context(), binary, append([]string{"restore", "--from", path, "--to", c.Addr(0)}, args...)...)
		before := keysOf(c.Addr(0))
		var out e2e.Output
		cmd.Stdout, cmd.Stderr = &out, &out
		e2e.Must(t, cmd.Start())
		e2e.Eventually(t, "keys come", func() error {
			if keysOf(c.Addr(0)) <= max(before, 0) { // -1: it didn't answer
				return errors.New("not yet")
			}
			return nil
		})
		return cmd, &out
	}
	cmd, _ := begin()
	e2e.Must(t, cmd.Process.Kill())
	if err := cmd.Wait(); err == nil {
		flaky.Errorf(t, "the restore was over before it could be killed")
	}
	e2e.MustFail(t, "because they already exist", "restore", "--from", path, "--to", c.Addr(0))
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", c.Addr(0), "--flush", "--verify"}, "all data is there: yes", "extra: 0\n")
	for _, h := range e2e.Shards(t, c) {
		e2e.Text(t, c.Addr(h.Node), "FLUSHALL")
	}
	cmd, out := begin()
	e2e.Must(t, c.Kill(0))
	if err := cmd.Wait(); err != nil {
		t.Errorf("a leader was killed, and restore says %v\n%s", err, out.String())
	}
	e2e.Must(t, c.Restart(0))
	ctx, cancel := context.WithTimeout(t.Context(), e2e.Timeout)
	defer cancel()
	e2e.Must(t, c.WaitReady(ctx))
	e2e.MustRun(t, []string{"verify", "--from", path, "--against", c.Addr(1)}, "all data is there: yes", "extra: 0\n", fmt.Sprintf("equal: %d\n", n))
}

// TestRestoreLargeOverFailure kills the leader while it receives a large value in chunks. In the
// end, the value has each element exactly once, and the temporary key is gone.
func TestRestoreLargeOverFailure(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		source := e2e.StartStandalone(t, "--appendfsync", "no")
		var commands [][]string
		for i := range 1500 {
			n := strconv.Itoa(i)
			chunk := n + strings.Repeat("x", 8000)
			commands = append(commands, []string{"RPUSH", "{a}list", chunk, n}, []string{"XADD", "{a}stream", n + "-1", "f", chunk},
				[]string{"APPEND", "{a}string", chunk})
		}
		fillWith(t, source.Addr(0), commands)
		path := filepath.Join(t.TempDir(), "b")
		e2e.MustRun(t, []string{"backup", "--from", source.Addr(0), "--to", path})
		e2e.Must(t, source.Stop())

		c := e2e.StartCluster(t)
		var victim e2e.Shard
		for _, h := range e2e.Shards(t, c) {
			if h.Holds("{a}list") {
				victim = h
			}
		}
		other := c.Addr((victim.Node + 1) % c.Len())
		var done *backup.Restored
		restored := make(chan error, 1)
		// Ends with the restore, which is waited for below.
		go func() {
			var err error
			done, err = backup.Restore(context.Background(), backup.RestoreOptions{From: path, DB: -1, Progress: io.Discard, LargeFrom: 10000,
				To: backup.Access{Addr: other, Timeout: e2e.ReplyTimeout}})
			restored <- err
		}()
		e2e.Eventually(t, "pieces come", func() error {
			if keysOf(c.Addr(victim.Node)) < 1 {
				return errors.New("not yet")
			}
			return nil
		})
		e2e.Must(t, c.Kill(victim.Node))
		if err := <-restored; err != nil || done.Pieces != 3 || done.Busy != 0 {
			t.Fatalf("%v: %+v", err, done)
		}
		e2e.Must(t, c.Restart(victim.Node))
		ctx, cancel := context.WithTimeout(t.Context(), e2e.Timeout)
		defer cancel()
		e2e.Must(t, c.WaitReady(ctx))
		e2e.Eventually(t, "everything is there and nothing else", func() error {
			out, err := e2e.RunQuorate("verify", "--from", path, "--against", other)
			if err == nil && !strings.Contains(out, "extra: 0\n") {
				err = errors.New(out)
			}
			return err
		})
	})
}

// keysOf counts the keys of a node, -1 if it doesn't answer.
func keysOf(addr string) int64 {
	r, err := e2e.Ask(addr, "DBSIZE")
	n, ok := r.Int()
	if err != nil || !ok {
		return -1
	}
	return n
}

// TestBackupAsUser checks that the tools authenticate in the same way as redis-cli.
func TestBackupAsUser(t *testing.T) {
	c := e2e.StartCluster(t)
	e2e.Text(t, c.Addr(0), "ACL", "SETUSER", "keeper", "on", ">pw", "+sync", "+replconf", "+info", "+cluster|slots")
	e2e.Text(t, c.Addr(0), "ACL", "SETUSER", "default", ">secret")
	path := filepath.Join(t.TempDir(), "b")
	e2e.MustFail(t, "NOAUTH", "backup", "--from", c.Addr(0), "--to", path)
	e2e.MustFail(t, "WRONGPASS", "backup", "--from", c.Addr(0), "--to", path, "-a", "wrong")
	e2e.MustFail(t, "needs a password", "backup", "--from", c.Addr(0), "--to", path, "--user", "keeper")
	e2e.Eventually(t, "every node knows the user", func() error {
		_, err := e2e.RunQuorate("backup", "--from", c.Addr(0), "--to", path, "--user", "keeper", "-a", "pw", "--force")
		return err
	})
	e2e.MustFail(t, "NOPERM", "restore", "--from", path, "--to", c.Addr(0), "--user", "keeper", "-a", "pw", "--flush")
	t.Setenv("REDISCLI_AUTH", "secret")
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", c.Addr(0), "--verify"}, "all data is there: yes")
}

// TestRedisCLIRDB checks that redis-cli --rdb downloads a restorable file in either mode. Step P4
// of the course and third-party tools depend on this.
func TestRedisCLIRDB(t *testing.T) {
	t.Parallel()
	cli, check := e2e.Tool(t, "redis-cli"), e2e.Tool(t, "redis-check-rdb")
	plain, c := e2e.StartStandalone(t), e2e.StartCluster(t)
	fillWith(t, plain.Addr(0), allTypes())
	path := ""
	save := func(addr string) {
		t.Helper()
		// Use a new file, because redis-cli does not truncate an existing one.
		path = filepath.Join(t.TempDir(), "cli.rdb")
		if out, err := e2e.RunTool("", cli, "-u", "redis://"+addr, "--rdb", path); err != nil {
			t.Fatalf("redis-cli --rdb: %v\n%s", err, out)
		}
		if out, err := e2e.RunTool("", check, path); err != nil || !strings.Contains(out, "RDB looks OK") {
			t.Errorf("redis-check-rdb: %v\n%s", err, out)
		}
	}
	save(plain.Addr(0))
	e2e.MustRun(t, []string{"restore", "--from", path, "--to", c.Addr(0), "--verify"}, "backup took: unknown", "all data is there: yes", "extra: 0\n")
	for i := range c.Len() {
		e2e.Shards(t, c)
		save(c.Addr(i))
		e2e.MustRun(t, []string{"verify", "--from", path, "--against", c.Addr(0)}, "all data is there: yes")
	}
}
