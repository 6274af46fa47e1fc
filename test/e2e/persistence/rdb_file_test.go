package persistence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestRDBFile checks that a node in plain mode writes an RDB file in the same situations as
// redis-server, and initially loads an existing one from any source.
func TestRDBFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "backup.rdb")
	args := []string{"--appendfsync", "no", "--enable-debug-command", "yes", "--dir", dir, "--dbfilename", "backup.rdb"}
	start := func(more ...string) *harness.Cluster {
		return e2e.StartStandalone(t, append(append([]string{}, args...), more...)...)
	}
	missing := func() error {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the file is there: %v", err)
		}
		return nil
	}

	// A save point, as in the course's exercise.
	c := start("--save", "1 3")
	addr := c.Addr(0)
	e2e.Must(t, missing())
	for _, key := range []string{"a", "b", "c"} {
		e2e.Text(t, addr, "SET", key, "of "+key, "PX", "100000000")
	}
	e2e.Eventually(t, "the save point leaves a file", func() error { _, err := os.Stat(path); return err })
	backgroundSaved(t, addr, "ok") // The file appears before the save ends.
	e2e.Must(t, os.Remove(path))
	e2e.Text(t, addr, "CONFIG", "SET", "save", "")
	e2e.Text(t, addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)")
	e2e.Text(t, addr, "RPUSH", "list", "1", "2", "3")
	e2e.Text(t, addr, "SAVE")
	if log := c.LogTails(20); !strings.Contains(log, "DB saved on disk") || !strings.Contains(log, path) {
		t.Errorf("the log doesn't name the file:\n%s", log)
	}
	if out, err := exec.Command("redis-check-rdb", path).CombinedOutput(); err != nil && !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("redis-check-rdb: %v\n%s", err, out)
	}
	digest := e2e.Text(t, addr, "DEBUG", "DIGEST")

	// DEBUG RELOAD NOSAVE loads the existing file, and a damaged file changes nothing.
	e2e.Text(t, addr, "SET", "later", "x")
	whole, err := os.ReadFile(path)
	e2e.Must(t, err)
	for _, damage := range []func([]byte) []byte{
		func(b []byte) []byte { return b[:len(b)/2] },
		func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
		func([]byte) []byte { return []byte("no RDB file") },
	} {
		e2e.Must(t, os.WriteFile(path, damage(append([]byte{}, whole...)), 0o600))
		if _, err := e2e.Ask(addr, "DEBUG", "RELOAD", "NOSAVE"); err == nil || !strings.Contains(err.Error(), "Error trying to load the RDB dump") {
			t.Errorf("a damaged file: %v", err)
		}
		if v := e2e.Text(t, addr, "GET", "later"); v != "x" {
			t.Errorf("behind a damaged file: %q", v)
		}
	}
	e2e.Must(t, os.WriteFile(path, whole, 0o600))
	e2e.Text(t, addr, "DEBUG", "RELOAD", "NOSAVE", "NOFLUSH", "MERGE")
	if v := e2e.Text(t, addr, "GET", "later"); v != "x" {
		t.Errorf("merged: %q", v)
	}
	e2e.Text(t, addr, "DEBUG", "RELOAD", "NOSAVE")
	if d := e2e.Text(t, addr, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("digest %s, want %s", d, digest)
	}
	e2e.Text(t, addr, "SET", "behind", "the import")
	e2e.Must(t, c.Kill(0))
	again(t, c)
	for key, want := range map[string]string{"a": "of a", "behind": "the import", "later": ""} {
		if v := e2e.Text(t, addr, "GET", key); v != want {
			t.Errorf("%s after kill -9: %q, want %q", key, v, want)
		}
	}
	if info := e2e.Text(t, addr, "INFO", "persistence"); !strings.Contains(info, "rdb_changes_since_last_save:0\r\n") {
		t.Errorf("what the log held counts as changed: %s", info)
	}
	e2e.Text(t, addr, "DEL", "behind")

	// The file of another server is used only as the initial data.
	e2e.Must(t, c.Stop())
	e2e.Must(t, os.RemoveAll(filepath.Join(dir, "quorate-data")))
	e2e.Must(t, os.WriteFile(path, whole, 0o600))
	c = start("--save", "")
	addr = c.Addr(0)
	if d := e2e.Text(t, addr, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("digest of a node that began with the file: %s, want %s", d, digest)
	}
	e2e.Text(t, addr, "SET", "a", "newer")
	e2e.Must(t, c.Kill(0))
	again(t, c)
	if v := e2e.Text(t, addr, "GET", "a"); v != "newer" {
		t.Errorf("a after kill -9: %q: the file was loaded again", v)
	}
	if v := e2e.Text(t, addr, "FCALL", "f", "0"); v != "7" {
		t.Errorf("FCALL: %q", v)
	}
	e2e.Must(t, c.Stop())
	if now, err := os.ReadFile(path); err != nil || string(now) != string(whole) {
		t.Errorf("a file was written without save points: %v", err)
	}
	again(t, c)
	if log := c.LogTails(30); strings.Contains(log, "an RDB file that this node did not write") {
		t.Errorf("the file that the node began with counts as another's:\n%s", log)
	}
	e2e.Text(t, c.Addr(0), "SAVE")
	if kept, err := filepath.Glob(path + ".found*"); err != nil || len(kept) > 0 {
		t.Errorf("it was kept: %v", kept)
	}
	e2e.Must(t, c.Stop())

	// With save points, shutdown writes a file unless NOSAVE is given.
	e2e.Must(t, os.Remove(path))
	c = start("--save", "3600 1")
	if _, err := e2e.Ask(c.Addr(0), "SHUTDOWN", "NOSAVE"); err == nil {
		t.Error("SHUTDOWN was answered")
	}
	e2e.Eventually(t, "the node ends", func() error {
		if c.Node(0).Running() {
			return errors.New("it runs")
		}
		return nil
	})
	e2e.Must(t, missing())
	again(t, c)
	e2e.Must(t, c.Terminate(0))
	if _, err := os.Stat(path); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	// This also holds directly after the first reply, so the loop polls without a delay.
	for range 10 {
		_ = os.Remove(path)
		e2e.Must(t, c.Restart(0))
		for deadline := time.Now().Add(e2e.Timeout); ; {
			if _, err := e2e.Ask(c.Addr(0), "SET", "a", "x"); err == nil {
				break
			} else if time.Now().After(deadline) {
				t.Fatal(err)
			}
		}
		e2e.Must(t, c.Terminate(0))
		if _, err := os.Stat(path); err != nil {
			t.Fatalf("after a SIGTERM behind the first answer: %v", err)
		}
	}
}

// again restarts a node that has exited, and waits until it is ready.
func again(t *testing.T, c *harness.Cluster) {
	t.Helper()
	e2e.Must(t, c.Restart(0))
	ctx, cancel := context.WithTimeout(context.Background(), e2e.Timeout)
	defer cancel()
	e2e.Must(t, c.WaitReady(ctx))
}

// TestRDBFileDamaged checks that a new node refuses to start with an unreadable RDB file, and loads
// the file once it is intact.
func TestRDBFileDamaged(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "dump.rdb")
	e2e.Must(t, os.WriteFile(path, []byte("REDIS0011 and nothing else"), 0o600))
	binary, err := harness.Binary()
	e2e.Must(t, err)
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	out, err := exec.Command(binary, "--port", fmt.Sprint(ports[0]), "--bind", "127.0.0.1", "--dir", dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "load "+path) {
		t.Errorf("%v: %s", err, out)
	}
	e2e.Must(t, os.Remove(path))
	c := e2e.StartStandalone(t, "--dir", dir)
	e2e.Text(t, c.Addr(0), "SET", "k", "v")
}

// TestFilesPutThere replaces a stopped node's files with a backup, as one would for redis-server.
// The node logs that it has its own data, and does not overwrite the backup.
func TestFilesPutThere(t *testing.T) {
	args := func(dir string) []string {
		return []string{"--dir", dir, "--save", "3600 1", "--appendonly", "yes", "--appendfsync", "no"}
	}
	from, dir := t.TempDir(), t.TempDir()
	c := e2e.StartStandalone(t, args(from)...)
	e2e.Text(t, c.Addr(0), "SET", "k", "of the backup")
	e2e.Eventually(t, "there are append-only files", func() error {
		_, err := os.Stat(filepath.Join(from, "appendonlydir", "appendonly.aof.manifest"))
		return err
	})
	e2e.Must(t, c.Stop())
	c = e2e.StartStandalone(t, args(dir)...)
	e2e.Text(t, c.Addr(0), "SET", "k", "mine")
	e2e.Must(t, c.Terminate(0))
	again(t, c)
	e2e.Must(t, c.Terminate(0))
	if kept, err := filepath.Glob(filepath.Join(dir, "*.found*")); err != nil || len(kept) > 0 {
		t.Errorf("the node's own files were kept as another's: %v", kept)
	}

	files := []string{"dump.rdb", "appendonlydir"}
	for _, name := range files {
		e2e.Must(t, os.RemoveAll(filepath.Join(dir, name)))
		e2e.Must(t, exec.Command("cp", "-r", filepath.Join(from, name), dir).Run())
	}
	again(t, c)
	if v := e2e.Text(t, c.Addr(0), "GET", "k"); v != "mine" {
		t.Errorf("GET: %q", v)
	}
	// The message appears some time after the node is ready.
	e2e.Eventually(t, "the log says what to do", func() error {
		if !strings.Contains(c.LogTails(30), "quorate restore") {
			return errors.New("it doesn't")
		}
		return nil
	})
	e2e.Must(t, c.Terminate(0))
	for _, name := range files {
		if out, err := exec.Command("diff", "-r", filepath.Join(from, name), filepath.Join(dir, name+".found")).CombinedOutput(); err != nil {
			t.Errorf("%s isn't kept: %v %s", name, err, out)
		}
	}
}
