package persistence

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// redisFiles returns a directory in which a redis-server with one key has left a dump.rdb and an
// appendonlydir.
func redisFiles(t *testing.T, greeting string) string {
	t.Helper()
	e2e.Tool(t, "redis-server")
	dir := t.TempDir()
	c := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--dir", dir, "--appendonly", "yes"}})
	e2e.Text(t, c.Addr(0), "SET", "greeting", greeting)
	e2e.Text(t, c.Addr(0), "SAVE")
	e2e.Must(t, c.Stop())
	return dir
}

// copyFile puts a file into another directory under a name, as cp does.
func copyFile(t *testing.T, from, to string) (content string) {
	t.Helper()
	b, err := os.ReadFile(from)
	e2e.Must(t, err)
	e2e.Must(t, os.WriteFile(to, b, 0o600))
	return string(b)
}

// TestFilesBesideUnusedNode checks that a node that has never received a write loads files copied
// into its directory at the next start. This also holds after a kill, and with or without its own
// append-only files.
func TestFilesBesideUnusedNode(t *testing.T) {
	theirs := redisFiles(t, "hello")
	for _, c := range []struct {
		name, appendonly string
		put              func(dir string)
	}{
		{"dump.rdb", "no", func(dir string) { copyFile(t, filepath.Join(theirs, "dump.rdb"), filepath.Join(dir, "dump.rdb")) }},
		{"dump.rdb with appendonly yes", "yes", func(dir string) { copyFile(t, filepath.Join(theirs, "dump.rdb"), filepath.Join(dir, "dump.rdb")) }},
		{"appendonlydir", "yes", func(dir string) {
			e2e.Must(t, os.RemoveAll(filepath.Join(dir, "appendonlydir")))
			e2e.Must(t, os.CopyFS(filepath.Join(dir, "appendonlydir"), os.DirFS(filepath.Join(theirs, "appendonlydir"))))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			binary, err := harness.Binary()
			e2e.Must(t, err)
			dir := filepath.Join(t.TempDir(), "node")
			e2e.Must(t, os.Mkdir(dir, 0o700))
			p, addr := startProcess(t, binary, dir, "--quorate-metrics-port", "0", "--appendonly", c.appendonly)
			answers := func() {
				t.Helper()
				e2e.Eventually(t, "the node answers", func() error { _, err := e2e.Ask(addr, "PING"); return err })
			}
			answers()
			e2e.Must(t, p.Stop(e2e.Timeout))
			c.put(dir)
			e2e.Must(t, p.Start())
			answers()
			for _, want := range []string{"hello", "newer"} {
				if v := e2e.Text(t, addr, "GET", "greeting"); v != want {
					t.Errorf("GET replies %q, want %q", v, want)
				}
				e2e.Text(t, addr, "SET", "greeting", "newer")
				e2e.Must(t, p.Kill())
				e2e.Must(t, p.Start())
				answers()
			}
		})
	}
}

// TestFilesOfOthersStay checks that a node renames foreign files instead of overwriting them, and
// logs that.
func TestFilesOfOthersStay(t *testing.T) {
	theirs := redisFiles(t, "hello")
	dir := t.TempDir()
	rdb, files := filepath.Join(dir, "dump.rdb"), filepath.Join(dir, "appendonlydir")
	copyFile(t, filepath.Join(theirs, "dump.rdb"), rdb)
	c := e2e.StartStandalone(t, "--dir", dir, "--save", "3600 1", "--enable-protected-configs", "yes")
	addr := c.Addr(0)
	if v := e2e.Text(t, addr, "GET", "greeting"); v != "hello" {
		t.Fatalf("GET replies %q", v)
	}
	e2e.Text(t, addr, "SAVE")
	if kept, err := filepath.Glob(rdb + ".*"); err != nil || len(kept) > 0 {
		t.Errorf("the file that was loaded was kept: %v %v", kept, err)
	}

	// kept checks that a file with this content exists under a name that starts with path.
	kept := func(when, path, content string) {
		t.Helper()
		e2e.Eventually(t, when+": the file was kept", func() error {
			names, err := filepath.Glob(path)
			for _, name := range names {
				if b, err := os.ReadFile(name); err == nil && string(b) == content {
					return nil
				}
			}
			return fmt.Errorf("not among %v %v", names, err)
		})
	}
	own, err := os.ReadFile(rdb)
	e2e.Must(t, err)
	unfinished := filepath.Join(dir, "temp-77.rdb") // as left by a killed redis-server
	e2e.Must(t, os.WriteFile(unfinished, []byte("all that it had saved"), 0o600))
	for _, w := range []struct {
		when, file string
		do         func()
	}{
		{"SAVE", "dump.rdb", func() { e2e.Text(t, addr, "SAVE") }},
		{"BGSAVE", "dump.rdb", func() { e2e.Text(t, addr, "BGSAVE") }},
		{"FLUSHALL", "dump.rdb", func() { e2e.Text(t, addr, "FLUSHALL") }},
		{"CONFIG SET dbfilename", "other.rdb", func() {
			e2e.Text(t, addr, "CONFIG", "SET", "dbfilename", "other.rdb")
			e2e.Text(t, addr, "SAVE")
			e2e.Text(t, addr, "CONFIG", "SET", "dbfilename", "dump.rdb")
		}},
		{"the end", "dump.rdb", func() {
			e2e.Must(t, c.Terminate(0))
			again(t, c)
		}},
	} {
		path, content := filepath.Join(dir, w.file), "REDIS0011 the only copy, before "+w.when
		e2e.Must(t, os.WriteFile(path, []byte(content), 0o600))
		w.do()
		backgroundSaved(t, addr, "ok") // A running BGSAVE would overwrite the next file.
		kept(w.when, path+".found*", content)
	}
	if n := strings.Count(c.LogTails(400), "renamed existing files"); n != 5 {
		t.Errorf("the log names %d files that were kept", n)
	}
	kept("the file of a killed server", unfinished, "all that it had saved")

	// An older file of the node, put back while it runs, is treated as a backup.
	e2e.Text(t, addr, "SAVE")
	e2e.Must(t, os.WriteFile(rdb, own, 0o600))
	e2e.Text(t, addr, "SAVE")
	kept("a backup of its own", rdb+".found*", string(own))

	// Test append-only files without a manifest, with one, and in the node's own directory.
	increment := "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$13\r\nthe only copy\r\n"
	e2e.Must(t, os.Mkdir(files, 0o700))
	e2e.Must(t, os.WriteFile(filepath.Join(files, "appendonly.aof.1.incr.aof"), []byte(increment), 0o600))
	e2e.Text(t, addr, "CONFIG", "SET", "appendonly", "yes")
	kept("without a manifest", filepath.Join(files+".found*", "*"), increment)
	rewritten := func(of int) {
		t.Helper()
		e2e.Eventually(t, "the append-only files are written", func() error {
			_, err := os.Stat(filepath.Join(files, fmt.Sprintf("appendonly.aof.%d.base.rdb", of)))
			if info := e2e.Text(t, addr, "INFO", "persistence"); err == nil && !strings.Contains(info, "aof_rewrite_in_progress:0\r\n") {
				// The base file is renamed shortly before the rewrite ends.
				err = fmt.Errorf("%s", info)
			}
			return err
		})
	}
	rewritten(1)
	e2e.Text(t, addr, "CONFIG", "SET", "appendonly", "no")
	e2e.Must(t, os.RemoveAll(files))
	e2e.Must(t, os.CopyFS(files, os.DirFS(filepath.Join(theirs, "appendonlydir"))))
	base, err := os.ReadFile(filepath.Join(files, "appendonly.aof.1.base.rdb"))
	e2e.Must(t, err)
	e2e.Text(t, addr, "CONFIG", "SET", "appendonly", "yes")
	kept("with a manifest", filepath.Join(files+".found*", "*"), string(base))
	rewritten(1)
	e2e.Must(t, os.WriteFile(filepath.Join(files, "appendonly.aof.2.base.rdb"), []byte("the only copy"), 0o600))
	e2e.Text(t, addr, "BGREWRITEAOF")
	rewritten(3)
	kept("in the node's own directory", filepath.Join(files, "*"), "the only copy")
}

// TestTornFilesStay checks that append-only files with a torn tail are preserved after the node has
// written its own.
func TestTornFilesStay(t *testing.T) {
	dir := t.TempDir()
	files := filepath.Join(dir, "appendonlydir")
	whole, torn := "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n", "*3\r\n$3\r\nSET\r\n$1\r\nl\r\n$99\r\nnearly all"
	e2e.Must(t, os.Mkdir(files, 0o700))
	e2e.Must(t, os.WriteFile(filepath.Join(files, "appendonly.aof.manifest"), []byte("file appendonly.aof.1.incr.aof seq 1 type i\n"), 0o600))
	e2e.Must(t, os.WriteFile(filepath.Join(files, "appendonly.aof.1.incr.aof"), []byte(whole+torn), 0o600))
	c := e2e.StartStandalone(t, "--dir", dir, "--appendonly", "yes")
	if v := e2e.Text(t, c.Addr(0), "GET", "k"); v != "v" {
		t.Errorf("GET replies %q", v)
	}
	// The node starts its own files once it is serving.
	e2e.Eventually(t, "the files make room for the node's own", func() error {
		_, err := os.Stat(files + ".found")
		return err
	})
	if b, err := os.ReadFile(filepath.Join(files+".found", "appendonly.aof.1.incr.aof")); err != nil || string(b) != whole+torn {
		t.Errorf("%q %v", b, err)
	}
}
