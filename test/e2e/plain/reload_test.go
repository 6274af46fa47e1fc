package plain

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestPlainNodesReload checks that reloading the RDB file of a follower replaces the data on all
// nodes, and that a damaged file changes nothing.
func TestPlainNodesReload(t *testing.T) {
	t.Parallel()
	c := e2e.StartPlainNodes(t)
	follower := (e2e.LeaderOf(t, c) + 1) % c.Len()
	here, there := c.Addr(follower), c.Addr((follower+1)%c.Len())
	e2e.Text(t, here, "SET", "a", "of the file", "PX", "100000000")
	e2e.Text(t, here, "SET", "large", strings.Repeat("x", 2<<20))
	e2e.Text(t, here, "RPUSH", "list", "1", "2", "3")
	e2e.Text(t, here, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='f', callback=function() return 7 end, flags={'no-writes'}}")
	e2e.Text(t, here, "SAVE")
	digest := e2e.Digest(t, c.Addr(e2e.LeaderOf(t, c)))

	path := filepath.Join(c.Node(follower).Dir(), "dump.rdb")
	whole, err := os.ReadFile(path)
	e2e.Must(t, err)
	e2e.Text(t, there, "SET", "later", "x")
	e2e.Text(t, there, "SET", "a", "changed")
	e2e.Must(t, os.WriteFile(path, whole[:len(whole)-20], 0o600))
	if _, err := e2e.Ask(here, "DEBUG", "RELOAD", "NOSAVE"); err == nil || !strings.Contains(err.Error(), "Error trying to load the RDB dump") {
		t.Errorf("a damaged file: %v", err)
	}
	if v := e2e.Text(t, there, "GET", "a"); v != "changed" {
		t.Errorf("behind a damaged file: %q", v)
	}
	e2e.Must(t, os.WriteFile(path, whole, 0o600))
	e2e.Text(t, here, "DEBUG", "RELOAD", "NOSAVE", "NOFLUSH", "MERGE")
	if a, later := e2e.Text(t, there, "GET", "a"), e2e.Text(t, there, "GET", "later"); a != "of the file" || later != "x" {
		t.Errorf("merged: %q, %q", a, later)
	}
	e2e.Text(t, there, "FUNCTION", "FLUSH")
	e2e.Text(t, here, "DEBUG", "RELOAD", "NOSAVE")
	e2e.AwaitDigest(t, digest, there)
	if r := e2e.Reply(t, there, "FCALL", "f", "0"); string(r.Raw) != ":7\r\n" {
		t.Errorf("the function returns %q", r.Raw)
	}
}
