package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/node/datadir"
)

// TestHasIdentity checks paths with glob characters, and subdirectories of several servers.
func TestHasIdentity(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data [a-c]*")
	for _, place := range []string{dir, filepath.Join(dir, "6379")} {
		if hasIdentity(dir) {
			t.Fatalf("%s: nobody has begun there", dir)
		}
		if err := os.MkdirAll(place, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(datadir.IdentityPath(place), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if !hasIdentity(dir) {
			t.Errorf("a node has begun in %s", place)
		}
		if err := os.Remove(datadir.IdentityPath(place)); err != nil {
			t.Fatal(err)
		}
	}
}
