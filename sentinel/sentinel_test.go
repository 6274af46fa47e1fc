package sentinel

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A pipe must be refused before the Sentinel daemonizes, or the user would see no error.
func TestPipeIsNotWritableConfig(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sentinel.conf")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if checkConfigWritable(path) == nil {
		t.Error("a pipe was accepted")
	}
}
