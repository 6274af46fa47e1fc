package membership

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/node/datadir"
)

// TestFinishJoining checks that a crash at any point of a join leaves the node with its next
// identity and its last data.
func TestFinishJoining(t *testing.T) {
	t.Parallel()
	write := func(path string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(path), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	there := func(dir string, names ...string) {
		t.Helper()
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
				t.Error(err)
			}
		}
	}
	for moved := range 4 { // The number of files moved before the crash.
		dir := t.TempDir()
		for i, name := range []string{"log/1", "group-1/raft.db", "node.json"} {
			if i < moved {
				write(filepath.Join(dir, datadir.ReplacedDir, name))
			} else {
				write(filepath.Join(dir, name))
			}
		}
		write(filepath.Join(dir, "lock"))
		write(filepath.Join(dir, datadir.NextIdentity))
		for range 2 {
			if err := FinishJoining(dir); err != nil {
				t.Fatal(err)
			}
		}
		there(dir, "lock", "node.json")
		there(filepath.Join(dir, datadir.ReplacedDir), "log/1", "group-1/raft.db", "node.json")
		if text, err := os.ReadFile(filepath.Join(dir, "node.json")); err != nil || string(text) != filepath.Join(dir, datadir.NextIdentity) {
			t.Errorf("after %d files: the identity is %q, %v", moved, text, err)
		}

		// The node joins again before it has synced, so the earlier data is kept.
		write(filepath.Join(dir, "group-1/raft.db"))
		write(filepath.Join(dir, datadir.NextIdentity))
		if err := FinishJoining(dir); err != nil {
			t.Fatal(err)
		}
		there(filepath.Join(dir, datadir.ReplacedDir), "log/1", "group-1/raft.db", "node.json")
		if _, err := os.Stat(filepath.Join(dir, "group-1")); err == nil {
			t.Error("what the node had of the others is still there")
		}
	}
}
