package admin

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestNodesFile has two nodes with one name for their file in one directory, and files that others have left there.
func TestNodesFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "nodes.conf")
	aside := func(path string) error { return os.Rename(path, path+".found") }
	text := func(id string) string { return id + " 127.0.0.1:7000@17000 myself,master - 0 0 0 connected\n" }
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	one, two := &nodesFile{path: path}, &nodesFile{path: path}
	if err := one.acquire("one", aside); err != nil {
		t.Fatal(err)
	}
	for _, more := range []string{"", "vars\n", ""} {
		if err := one.replace(text("one")+more, false); err != nil {
			t.Fatal(err)
		}
		if err := two.acquire("two", aside); !errors.Is(err, errNodesFileTaken) {
			t.Fatalf("another node's file: %v", err)
		}
		if got := read(path); got != text("one")+more {
			t.Fatalf("the file has %q", got)
		}
	}
	one.release()

	// The first has stopped: what it has left is another node's.
	if err := two.acquire("two", aside); err != nil {
		t.Fatal(err)
	}
	if got := read(path + ".found"); got != text("one") {
		t.Errorf("what was there before is now %q", got)
	}
	if err := two.replace(text("two"), true); err != nil {
		t.Fatal(err)
	}
	two.release()

	// A damaged one is of no use to anybody.
	if err := os.Remove(path + ".found"); err != nil {
		t.Fatal(err)
	}
	for _, damaged := range []string{"", "\x00\x00\x00", "myself", strings.Repeat("x ", 1<<20)} {
		if err := os.WriteFile(path, []byte(damaged), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := two.acquire("two", aside); err != nil {
			t.Fatal(err)
		}
		if err := two.replace(text("two"), false); err != nil || read(path) != text("two") {
			t.Errorf("after %.10q the file has %q, %v", damaged, read(path), err)
		}
		two.release()
	}
	if left, _ := filepath.Glob(path + ".*"); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}
