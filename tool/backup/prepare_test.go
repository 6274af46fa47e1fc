package backup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// writeDatabases writes a file with a key in each database.
func writeDatabases(t *testing.T, databases ...int) string {
	t.Helper()
	var e rdb.Encoder
	e.Header()
	v := keyspace.NewString(bytes.Repeat([]byte("value"), 100))
	for _, db := range databases {
		e.SelectDB(db)
		e.Key(fmt.Sprintf("key of %d", db), 0, &v)
	}
	var b bytes.Buffer
	w := rdb.NewWriter(&b)
	_, _ = w.Write(e.Bytes()) // a Buffer takes everything
	_ = w.Finish()
	path := filepath.Join(t.TempDir(), "x.rdb")
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestNothingBehindRefusedSelect: also where a database goes away after the restore has begun, no key
// comes into another one.
func TestNothingBehindRefusedSelect(t *testing.T) {
	f := newFakeServer(t)
	selected := 0
	f.selects = func(db string) string {
		if selected++; db == "40" && selected > 1 { // the first is asked in front
			return "-ERR DB index is out of range\r\n"
		}
		return "+OK\r\n"
	}
	_, err := restore(t, writeDatabases(t, 0, 40), f)
	if err == nil || !strings.Contains(err.Error(), "database 40") || !strings.Contains(err.Error(), "out of range") || selected < 2 {
		t.Errorf("%v after %d", err, selected)
	}
	if _, there := f.has["key of 40"]; there {
		t.Error("the key of database 40 is in another one")
	}
}

// TestPrepare: what a server refuses is found before anything is deleted or written.
func TestPrepare(t *testing.T) {
	full := "maxmemory:1000\r\nused_memory:900\r\nused_memory_startup:100\r\nmaxmemory_policy:"
	for _, c := range []struct {
		name string
		with func(f *fakeServer)
		want string // "" if it is restored
	}{
		{"all is well", func(*fakeServer) {}, ""},
		{"no such database", func(f *fakeServer) {
			f.selects = func(db string) string { return "-ERR DB index is out of range\r\n" }
		}, "database 3: "},
		{"no RESTORE", func(f *fakeServer) {
			f.tried = func(string) string { return "-NOPERM this user has no permissions\r\n" }
		}, `key "key of 0": `},
		{"one key", func(f *fakeServer) {
			f.tried = func(key string) string {
				if key != "key of 0" {
					return "-NOPERM this user has no permissions\r\n"
				}
				return "+OK\r\n"
			}
		}, `key "key of 3": `},
		{"keys that exist are no obstacle", func(f *fakeServer) {
			f.tried = func(key string) string {
				if !strings.HasPrefix(key, "key of ") {
					return "-NOPERM this user has no permissions\r\n"
				}
				return "-BUSYKEY Target key name already exists.\r\n"
			}
		}, ""},
		{"a different version", func(f *fakeServer) {
			f.tried = func(string) string { return "-ERR DUMP payload version or checksum are wrong\r\n" }
		}, "payload version"},
		{"no memory", func(f *fakeServer) { f.info = full + "noeviction\r\n" }, "the keys need about 1"},
		{"evicted", func(f *fakeServer) { f.info = full + "allkeys-lru\r\n" }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFakeServer(t)
			c.with(f)
			to := Access{Addr: f.addr, Timeout: 5 * time.Second}
			var said bytes.Buffer
			_, err := Restore(t.Context(), RestoreOptions{From: writeDatabases(t, 0, 3), To: to, DB: -1, Flush: true, Progress: &said})
			if c.want == "" {
				if err != nil || len(f.has) != 2 || f.flushed != 2 {
					t.Errorf("%v, %d keys, %d flushes", err, len(f.has), f.flushed)
				}
				if evicted := strings.Contains(said.String(), "keys will be evicted"); evicted != (c.name == "evicted") {
					t.Errorf("said %q", &said)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), "nothing was changed: ") {
				t.Errorf("%v, want %q", err, c.want)
			}
			if len(f.has) != 0 || f.flushed != 0 {
				t.Errorf("%d keys, %d flushes", len(f.has), f.flushed)
			}
		})
	}
}

func TestParseMemory(t *testing.T) {
	got := parseMemory("# Memory\r\nused_memory:500\r\nused_memory_startup:20\r\nmaxmemory:1000\r\nmaxmemory_policy:noeviction\r\n" +
		"# Keyspace\r\ndb3:keys=1,expires=0\r\n# Quorate\r\ngroup0:state=Leader,serving=true,term=1\r\n" +
		"group1:state=Leader,serving=true,term=1\r\ngroup2:state=Follower,serving=false\r\ngroup3:state=Leader,serving=true,term=1\r\n")
	if want := (memoryInfo{limit: 2000, used: 500, startup: 20, policy: "noeviction"}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	got = parseMemory("used_memory:500\r\nmaxmemory:1000\r\ndb0:keys=1\r\nmaxmemory_scope:node\r\ngroup1:serving=true\r\ngroup2:serving=true\r\n")
	if want := (memoryInfo{limit: 1000, used: 500, replicas: true}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := parseMemory(""); got != (memoryInfo{empty: true}) {
		t.Errorf("of nothing: %+v", got)
	}
}
