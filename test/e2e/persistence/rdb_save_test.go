package persistence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// twins are a node in plain mode and a redis-server that get the same commands.
type twins struct {
	t     *testing.T
	nodes [2]*harness.Cluster
	conns [2]*wire.Conn
	dirs  [2]string // the initial directory of each
}

var twinNames = [2]string{"quorate", "redis-server"}

func startTwins(t *testing.T, args ...string) *twins {
	t.Helper()
	e2e.Tool(t, "redis-server")
	w := &twins{t: t}
	for i, kind := range []harness.Kind{harness.Quorate{}, harness.Redis{}} {
		w.nodes[i] = harness.New(t, harness.Options{Kind: kind, Nodes: 1, Args: args})
		w.dirs[i] = w.nodes[i].Node(0).Dir()
		conn, err := wire.Dial(t.Context(), w.nodes[i].Addr(0), e2e.ReplyTimeout)
		e2e.Must(t, err)
		t.Cleanup(func() { conn.Close() })
		w.conns[i] = conn
	}
	return w
}

// say sends a command to both servers, replacing DIR with each one's directory. It checks that the
// replies are equal and returns the reply.
func (w *twins) say(args ...string) string {
	w.t.Helper()
	var replies [2]string
	for i, conn := range w.conns {
		mine := append([]string{}, args...)
		for j := range mine {
			mine[j] = strings.ReplaceAll(mine[j], "DIR", w.dirs[i])
		}
		r, err := conn.Do(mine...)
		e2e.Must(w.t, err)
		replies[i] = regexp.MustCompile(`\$\d+\r\n`).ReplaceAllString(strings.ReplaceAll(string(r.Raw), w.dirs[i], "DIR"), "")
	}
	if replies[0] != replies[1] {
		w.t.Errorf("%q replies\n %q, redis-server\n %q", args, replies[0], replies[1])
	}
	return replies[1]
}

// want is like say, and checks the prefix of the reply.
func (w *twins) want(reply string, args ...string) {
	w.t.Helper()
	if got := w.say(args...); !strings.HasPrefix(got, reply) {
		w.t.Errorf("%q replies %q", args, got)
	}
}

// each calls a function for the directory of each server.
func (w *twins) each(do func(dir string) error) {
	w.t.Helper()
	for _, dir := range w.dirs {
		e2e.Must(w.t, do(dir))
	}
}

// saved waits until both servers have finished saving with the given status.
func (w *twins) saved(status string) {
	w.t.Helper()
	for i := range w.nodes {
		e2e.Eventually(w.t, twinNames[i]+" says "+status, func() error {
			info := e2e.Text(w.t, w.nodes[i].Addr(0), "INFO", "persistence")
			if !strings.Contains(info, "rdb_last_bgsave_status:"+status+"\r\n") || !strings.Contains(info, "rdb_bgsave_in_progress:0\r\n") {
				return fmt.Errorf("%s", info)
			}
			return nil
		})
	}
}

// TestSaveFails checks the replies while the RDB file cannot be written, and afterwards.
func TestSaveFails(t *testing.T) {
	w := startTwins(t)
	w.want("+OK", "CONFIG", "SET", "save", "3600 1")
	w.want("+OK", "SET", "a", "1")
	// A directory that isn't empty is in the way.
	w.each(func(dir string) error { return os.MkdirAll(filepath.Join(dir, "dump.rdb", "x"), 0o700) })
	w.want("-ERR", "SAVE")
	w.want("+OK", "SET", "a", "2") // A failed SAVE does not block writes.
	w.want("+Background saving started", "BGSAVE")
	w.saved("err")
	for _, reply := range []string{"-MISCONF Redis is configured", "-MISCONF"} { // with and without a transaction's first error
		w.want(reply, "SET", "a", "3")
	}
	for _, args := range [][]string{
		{"GET", "a"}, {"PING"}, {"PING", "hello"}, {"DEL", "nothing"}, {"FLUSHALL"}, {"ECHO", "x"}, {"PUBLISH", "c", "m"}, {"SET", "a"},
		{"EVAL", "return redis.call('get', KEYS[1])", "1", "a"},
		{"EVAL", "return redis.call('set', KEYS[1], 4)", "1", "a"},
		{"EVAL", "return redis.pcall('set', KEYS[1], 4)", "1", "a"},
		{"EVAL", "#!lua\nreturn redis.call('get', KEYS[1])", "1", "a"},
		{"EVAL", "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", "1", "a"},
		{"MULTI"}, {"GET", "a"}, {"EXEC"},
		{"MULTI"}, {"SET", "a", "4"}, {"EXEC"},
		{"MULTI"}, {"GET", "a"}, {"EVAL", "return redis.call('set', KEYS[1], 4)", "1", "a"}, {"EXEC"},
		{"CONFIG", "SET", "stop-writes-on-bgsave-error", "no"}, {"PING"}, {"SET", "a", "5"},
		{"MULTI"}, {"SET", "a", "6"}, {"CONFIG", "SET", "stop-writes-on-bgsave-error", "yes"}, {"EXEC"},
		{"SET", "a", "7"}, {"GET", "a"},
		{"CONFIG", "SET", "save", ""}, {"SET", "a", "8"}, {"CONFIG", "SET", "save", "3600 1"}, {"SET", "a", "9"},
		{"SAVE"}, {"SET", "a", "10"},
	} {
		w.say(args...)
	}
	w.each(func(dir string) error { return os.RemoveAll(filepath.Join(dir, "dump.rdb")) })
	w.want("-MISCONF", "SET", "a", "11")
	w.want("+OK", "SAVE")
	w.want("+OK", "SET", "a", "12")
	w.want("+PONG", "PING")
	w.saved("ok")
	for i, dir := range w.dirs {
		if left, err := filepath.Glob(filepath.Join(dir, "temp-*")); err != nil || len(left) > 0 {
			t.Errorf("%s has left %v, %v", twinNames[i], left, err)
		}
	}
	w.want("+Background saving started", "BGSAVE", "SCHEDULE")
	w.saved("ok")
	w.want("-ERR syntax error", "BGSAVE", "NOW")
	w.want("-ERR wrong number of arguments", "SAVE", "NOW")
}

// TestSaveKilled checks that the partial RDB file of a killed server does not outlast the next
// save.
func TestSaveKilled(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Args: []string{"--enable-debug-command", "yes"}})
	temps := func() []string {
		found, err := filepath.Glob(filepath.Join(c.Node(0).Dir(), "temp-*"))
		e2e.Must(t, err)
		return found
	}
	for batch := range 20 { // A single command for all keys times out on a busy machine.
		e2e.Must(t, e2e.ErrorOf(wire.Once(t.Context(), c.Addr(0), e2e.Timeout, "DEBUG", "POPULATE", "20000", fmt.Sprint("k", batch), "100")))
	}
	// Inspect the directory while the server is stopped, so that the save cannot finish in between.
	e2e.Eventually(t, "a file is being written", func() error {
		e2e.Pause(t, c, 0)
		if len(temps()) > 0 {
			return nil
		}
		e2e.Resume(t, c, 0)
		return errors.Join(e2e.ErrNotYet, e2e.ErrorOf(e2e.Ask(c.Addr(0), "BGSAVE")))
	})
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Must(t, e2e.ErrorOf(wire.Once(t.Context(), c.Addr(0), e2e.Timeout, "SAVE")))
	if left := temps(); len(left) > 0 {
		t.Errorf("%q is left", left)
	}
}

// TestConfigSetDir checks that CONFIG SET dir and dbfilename move the RDB file as in Redis. The
// data directory does not move, even after CONFIG REWRITE and a restart.
func TestConfigSetDir(t *testing.T) {
	w := startTwins(t)
	w.want("-ERR CONFIG SET failed", "CONFIG", "SET", "dir", "DIR")
	w.want("-ERR CONFIG SET failed", "CONFIG", "SET", "dbfilename", "x.rdb")

	w = startTwins(t, "--enable-protected-configs", "yes")
	w.each(func(dir string) error { return os.MkdirAll(filepath.Join(dir, "rdbs", "deeper"), 0o700) })
	w.each(func(dir string) error { return os.WriteFile(filepath.Join(dir, "file"), nil, 0o600) })
	for _, args := range [][]string{
		{"CONFIG", "SET", "dir", "DIR/nowhere"}, {"CONFIG", "SET", "dir", "DIR/file"}, {"CONFIG", "SET", "dir", ""},
		{"CONFIG", "GET", "dir"},
		{"CONFIG", "SET", "dir", "./rdbs"}, {"CONFIG", "GET", "dir"},
		{"CONFIG", "SET", "dir", "deeper"}, {"CONFIG", "GET", "dir"},
		{"CONFIG", "SET", "dir", "rdbs"}, {"CONFIG", "GET", "dir"},
		{"CONFIG", "SET", "dir", ".."}, {"CONFIG", "GET", "dir"},
		{"CONFIG", "SET", "dbfilename", "a/b.rdb"}, {"CONFIG", "SET", "dbfilename", "mine.rdb"}, {"CONFIG", "GET", "dbfilename"},
		{"SET", "k", "v"}, {"SAVE"},
	} {
		w.say(args...)
	}
	w.each(func(dir string) error { _, err := os.Stat(filepath.Join(dir, "rdbs", "mine.rdb")); return err })
	w.each(func(dir string) error { return os.MkdirAll(filepath.Join(dir, "gone"), 0o700) })
	w.want("+OK", "CONFIG", "SET", "dir", "DIR/gone")
	w.each(func(dir string) error { return os.Remove(filepath.Join(dir, "gone")) })
	w.want("-ERR", "SAVE")
	w.want("+Background", "BGSAVE")
	w.saved("err")
}

// TestConfigRewriteDir checks that a node finds its data after a change of dir and CONFIG REWRITE.
func TestConfigRewriteDir(t *testing.T) {
	binary, err := harness.Binary()
	e2e.Must(t, err)
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	base := t.TempDir()
	home, other := filepath.Join(base, "home"), filepath.Join(base, "other")
	for _, dir := range []string{home, other} {
		e2e.Must(t, os.MkdirAll(dir, 0o700))
	}
	conf := filepath.Join(home, "redis.conf")
	e2e.Must(t, os.WriteFile(conf, fmt.Appendf(nil, "port %d\nbind 127.0.0.1\ndir %s\nenable-protected-configs yes\nsave 3600 1\nquorate-metrics-port 0\n", ports[0], home), 0o600))
	p := harness.NewProcess("node", home, binary, conf)
	addr := harness.Addr(ports[0])
	start := func() {
		t.Helper()
		e2e.Must(t, p.Start())
		e2e.Eventually(t, "the node answers", func() error { _, err := e2e.Ask(addr, "GET", "k"); return err })
	}
	t.Cleanup(func() { _ = p.Kill() })
	start()
	e2e.Text(t, addr, "SET", "k", "before")
	e2e.Text(t, addr, "CONFIG", "SET", "dir", other)
	e2e.Text(t, addr, "SAVE")
	e2e.Text(t, addr, "SET", "k", "behind the file")
	e2e.Text(t, addr, "CONFIG", "REWRITE")
	e2e.Must(t, p.Kill())
	start()
	if v := e2e.Text(t, addr, "GET", "k"); v != "behind the file" {
		t.Errorf("after CONFIG SET dir, CONFIG REWRITE and kill -9: %q", v)
	}
	if dir, err := e2e.Ask(addr, "CONFIG", "GET", "dir"); err != nil || string(dir.Elems[1].Str) != other {
		t.Errorf("dir is %q, %v", dir.Raw, err)
	}
	if _, err := os.Stat(filepath.Join(other, "quorate-data")); err == nil {
		t.Error("there is a second data directory")
	}
	// Changing dir back leaves no trace of the move.
	e2e.Text(t, addr, "CONFIG", "SET", "dir", home)
	e2e.Text(t, addr, "CONFIG", "REWRITE")
	if b, err := os.ReadFile(conf); err != nil || strings.Contains(string(b), home+"/quorate-data") {
		t.Errorf("%v: %s", err, b)
	}
	e2e.Must(t, p.Kill())
	start()
	if v := e2e.Text(t, addr, "GET", "k"); v != "behind the file" {
		t.Errorf("moved back: %q", v)
	}
	e2e.Must(t, p.Stop(e2e.Timeout))
}

// TestInfoPersistence checks that the RDB fields of INFO match those of redis-server in name, order
// and value.
func TestInfoPersistence(t *testing.T) {
	w := startTwins(t)
	lines := func() (all [2][]string) {
		for i := range w.nodes {
			for line := range strings.Lines(e2e.Text(t, w.nodes[i].Addr(0), "INFO", "persistence")) {
				if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && (strings.HasPrefix(name, "rdb_") || strings.HasPrefix(name, "current_")) {
					if name == "rdb_last_save_time" || strings.Contains(name, "cow") || name == "rdb_last_bgsave_time_sec" && value != "-1" {
						value = "" // This value depends on the machine.
					}
					all[i] = append(all[i], name+":"+value)
				}
			}
		}
		return all
	}
	same := func(when string) {
		t.Helper()
		all := lines()
		if a, b := strings.Join(all[0], "\n"), strings.Join(all[1], "\n"); a != b {
			t.Errorf("%s:\n%s\n\nredis-server has\n%s", when, a, b)
		}
	}
	for _, i := range []int{0} { // Start afresh, because the harness has written to this node.
		e2e.Text(t, w.nodes[i].Addr(0), "CONFIG", "SET", "save", "")
		e2e.Text(t, w.nodes[i].Addr(0), "SAVE")
		e2e.Text(t, w.nodes[i].Addr(0), "CONFIG", "RESETSTAT")
	}
	same("at the start")
	for n := range 10 {
		w.want("+OK", "SET", strconv.Itoa(n), "v")
	}
	w.want(":1", "LPUSH", "list", "a")
	w.want(":1", "SADD", "set", "a")
	same("after writes")
	w.want("+OK", "SAVE")
	same("after SAVE")
	w.want("+OK", "SET", "x", "v")
	w.want("+Background", "BGSAVE")
	w.saved("ok")
	same("after BGSAVE")
	w.want("+OK", "FLUSHDB")
	same("after FLUSHDB")
	w.want("+OK", "CONFIG", "RESETSTAT")
	same("after CONFIG RESETSTAT")
	// The replies are not compared, because they may fall into different seconds.
	for i, of := range w.nodes {
		at, err := strconv.ParseInt(e2e.Text(t, of.Addr(0), "LASTSAVE"), 10, 64)
		if age := time.Since(time.Unix(at, 0)); err != nil || age < 0 || age > time.Minute {
			t.Errorf("%s: LASTSAVE %d, %s ago %v", twinNames[i], at, age, err)
		}
	}
}

// TestFlushallSaves checks that with save points, FLUSHALL rewrites the RDB file before it replies,
// even in a script or during BGSAVE.
func TestFlushallSaves(t *testing.T) {
	t.Parallel()
	w := startTwins(t, "--enable-debug-command", "yes")
	counts := func(when string) {
		t.Helper()
		var got [2]string
		for i := range w.nodes {
			for line := range strings.Lines(e2e.Text(t, w.nodes[i].Addr(0), "INFO", "persistence")) {
				for _, name := range []string{"rdb_changes_since_last_save", "rdb_saves", "rdb_last_bgsave_status", "rdb_bgsave_in_progress"} {
					if strings.HasPrefix(line, name+":") {
						got[i] += line
					}
				}
			}
		}
		if got[0] != got[1] {
			t.Errorf("%s:\n%s\nredis-server has\n%s", when, got[0], got[1])
		}
	}
	// keys checks the number of keys in each file. Other tests show that Redis can read these
	// files.
	keys := func(when string, want int) {
		t.Helper()
		for i, dir := range w.dirs {
			b, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
			e2e.Must(t, err)
			at := t.TempDir()
			e2e.Must(t, os.WriteFile(filepath.Join(at, "dump.rdb"), b, 0o600))
			reader := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--dir", at}})
			if n := e2e.Text(t, reader.Addr(0), "DBSIZE"); n != strconv.Itoa(want) {
				t.Errorf("%s: the file of %s has %s keys, want %d", when, twinNames[i], n, want)
			}
			e2e.Must(t, reader.Node(0).Kill())
		}
	}
	w.want("+OK", "CONFIG", "SET", "save", "")
	w.want("+OK", "SET", "a", "1")
	w.want("+OK", "SAVE")
	w.want("+OK", "CONFIG", "RESETSTAT")
	w.want("+OK", "FLUSHALL")
	counts("FLUSHALL without save points")
	keys("without save points", 1)

	w.want("+OK", "CONFIG", "SET", "save", "3600 1")
	w.want("+OK", "SET", "a", "1")
	for _, flush := range [][]string{{"FLUSHALL"}, {"FLUSHALL", "ASYNC"}, {"EVAL", "return redis.call('flushall')", "0"}} {
		w.want("+OK", "SET", "a", "1")
		w.want("+OK", "SAVE")
		w.want("-ERR", "FLUSHALL", "what")
		w.want("+OK", flush...)
		counts(strings.Join(flush, " "))
		keys(strings.Join(flush, " "), 0)
	}
	w.want("+OK", "SET", "a", "1")
	w.want("+OK", "SAVE")
	w.want("+OK", "FLUSHDB")
	counts("FLUSHDB")
	keys("FLUSHDB", 1)
	w.want("+OK", "MULTI")
	w.want("+QUEUED", "FLUSHALL")
	w.want("*1", "EXEC")
	counts("a transaction")
	keys("a transaction", 0)

	for i := range 20 { // One large command could exceed the reply timeout on a busy machine.
		w.want("+OK", "DEBUG", "POPULATE", "5000", fmt.Sprint("key", i), "500")
	}
	w.want("+Background", "BGSAVE")
	w.want("+OK", "FLUSHALL")
	w.saved("ok")
	counts("FLUSHALL while a BGSAVE runs")
	keys("FLUSHALL while a BGSAVE runs", 0)

	w.want("+OK", "SET", "a", "1")
	w.each(func(dir string) error { return os.Remove(filepath.Join(dir, "dump.rdb")) })
	w.each(func(dir string) error { return os.MkdirAll(filepath.Join(dir, "dump.rdb", "x"), 0o700) })
	w.want("+OK", "FLUSHALL") // It succeeds regardless.
	counts("FLUSHALL that can't save")
	// Otherwise redis-server refuses to shut down.
	w.each(func(dir string) error { return os.RemoveAll(filepath.Join(dir, "dump.rdb")) })
}

// TestDumpUncompressed checks that DUMP follows rdbcompression as in redis-server.
func TestDumpUncompressed(t *testing.T) {
	w := startTwins(t, "--enable-debug-command", "yes", "--enable-protected-configs", "yes")
	long := strings.Repeat("abcd", 100)
	w.want("+OK", "SET", "string", long)
	w.want(":2", "RPUSH", "list", long, "short")
	w.want(":1", "HSET", "hash", "field", long) // too long for a listpack
	w.want(":1", "HSET", "small", "field", strings.Repeat("x", 60))
	w.want(":1", "ZADD", "zset", "1", strings.Repeat("x", 60))
	w.want(":1", "SADD", "set", long)
	w.want("1-1", "XADD", "stream", "1-1", "field", long)
	w.want("+OK", "SET", "short", "abc")
	keys := []string{"string", "list", "hash", "small", "zset", "set", "stream", "short"}
	sizes := map[string]int{}
	for _, key := range keys {
		r, err := w.conns[0].Do("DUMP", key)
		e2e.Must(t, err)
		sizes[key] = len(r.Str)
	}
	w.want("+OK", "CONFIG", "SET", "rdbcompression", "no")
	for _, key := range keys {
		dump := w.say("DUMP", key) // without compression the bytes are the same
		if longer := len(dump) > sizes[key]+10; longer == (key == "short") {
			t.Errorf("%s has %d bytes, compressed %d", key, len(dump), sizes[key])
		}
		var objects [2]string
		for i, conn := range w.conns {
			r, err := conn.Do("DEBUG", "OBJECT", key)
			e2e.Must(t, err)
			objects[i] = regexp.MustCompile(`serializedlength:\d+`).FindString(string(r.Raw))
		}
		if objects[0] != objects[1] || objects[0] == "" {
			t.Errorf("%s: %q", key, objects)
		}
	}
	// A script's writes may depend on the output of DUMP, and must be the same on replay.
	if _, err := w.conns[0].Do("EVAL", "return redis.call('set', KEYS[2], redis.call('dump', KEYS[1]))", "2", "string", "copy"); err != nil {
		t.Fatal(err)
	}
	if r, err := w.conns[0].Do("STRLEN", "copy"); err != nil || string(r.Raw) != fmt.Sprintf(":%d\r\n", sizes["string"]) {
		t.Errorf("a script's DUMP has %q bytes, %v, want %d", r.Raw, err, sizes["string"])
	}
}

// TestKeysLoaded checks that INFO reports how many keys a node loaded from its own data, and how
// many had expired in the meantime.
func TestKeysLoaded(t *testing.T) {
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "DEBUG", "SET-ACTIVE-EXPIRE", "0")
	at := time.Now().Add(time.Second).UnixMilli()
	for n := range 100 {
		e2e.Text(t, addr, "SET", fmt.Sprint("key:", n), "v")
		e2e.Text(t, addr, "SET", fmt.Sprint("soon:", n), "v", "PXAT", strconv.FormatInt(at, 10))
		if n == 50 {
			e2e.Text(t, addr, "BGREWRITEAOF") // a snapshot; the rest is in the log
		}
	}
	e2e.Must(t, c.Kill(0))
	e2e.Eventually(t, "they have expired", func() error {
		if left := time.Until(time.UnixMilli(at)); left > 0 {
			return fmt.Errorf("in %v", left)
		}
		return nil
	})
	again(t, c)
	info := e2e.Text(t, addr, "INFO", "persistence")
	for _, want := range []string{"rdb_last_load_keys_loaded:100\r\n", "rdb_last_load_keys_expired:100\r\n"} {
		if !strings.Contains(info, want) {
			t.Errorf("no %q in\n%s", want, info)
		}
	}
}
