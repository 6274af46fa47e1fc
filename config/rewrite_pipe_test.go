package config

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestPipeIsNotReopened checks that nothing waits for a second writer of a named pipe.
func TestPipeIsNotReopened(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Skip(err)
	}
	go func() { _ = os.WriteFile(path, []byte("timeout 5\n"), 0o600) }()
	c, err := Load(Invocation{File: path}, nil, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if line := c.LineOf("timeout"); line != 0 {
		t.Errorf("LineOf returned %d", line)
	}
	if err := c.Rewrite(); err == nil {
		t.Error("a pipe was rewritten")
	}
}
