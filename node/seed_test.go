package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/resp"
)

// plainNode opens a node in plain mode and waits until it serves, or returns why it doesn't.
func plainNode(t *testing.T, o Options) (*Node, error) {
	t.Helper()
	o.Databases, o.Fatal, o.Logger = 16, func(err error) { panic(err) }, hclog.NewNullLogger()
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test has closed it, or has failed
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if open, err := n.Opened(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	} else if !open {
		t.Fatal("not open in time")
	}
	if !n.Ready(ctx) {
		t.Fatal("not ready")
	}
	return n, nil
}

// run has a node run commands with blanks between the arguments, and returns the last reply.
func run(t *testing.T, n *Node, commands ...string) (reply string) {
	t.Helper()
	for _, line := range commands {
		var op fsm.Op
		for word := range strings.FieldsSeq(line) {
			op.Args = append(op.Args, []byte(word))
		}
		for _, c := range fsm.Commands() {
			if strings.EqualFold(c.Name, string(op.Args[0])) {
				op.Cmd = c
			}
		}
		g, _ := n.Router.Route(0)
		w := &resp.Writer{Proto: 2}
		if err := g.Do(&fsm.Unit{Ops: []fsm.Op{op}, Reply: w}); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		reply = string(w.Buf)
	}
	return reply
}

// fileWith returns an RDB file of another node that has run commands.
func fileWith(t *testing.T, commands ...string) []byte {
	t.Helper()
	n, err := plainNode(t, Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	run(t, n, commands...)
	var b bytes.Buffer
	if err := errors.Join(n.Files.Dump(&b, fsm.File{}, nil, nil), n.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestBeginBesideFile: a file is loaded by a node to which no client has written, however often it was
// started, and by no other.
func TestBeginBesideFile(t *testing.T) {
	theirs, newer := fileWith(t, "SET greeting hello"), fileWith(t, "SET greeting newer")
	for _, c := range []struct {
		before string // commands of the earlier start, with a semicolon between
		loaded bool
	}{
		{"", true},
		{"GET a;TTL a", true},
		{"SET a 1", false},
		{"SET a 1;DEL a", false},
		{"FLUSHALL", false},
		{"SET a 1 PX 1", false},
		{"EVAL return(1) 0", false},
	} {
		for _, logStore := range []string{datadir.LogShared, datadir.LogBolt} {
			if logStore == datadir.LogBolt && strings.Contains(c.before, ";") {
				continue // it takes time and shows nothing new
			}
			t.Run(c.before+" "+logStore, func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				path := filepath.Join(dir, "dump.rdb")
				limit := 128
				o := Options{Dir: filepath.Join(dir, "data"), LogStore: logStore, Seed: Seed{RDB: path},
					Limits: func() map[string]int { return map[string]int{"hash-max-listpack-entries": limit} }}
				start := func() *Node {
					t.Helper()
					n, err := plainNode(t, o)
					if err != nil {
						t.Fatal(err)
					}
					return n
				}
				stop := func(n *Node) {
					t.Helper()
					if err := n.Close(); err != nil {
						t.Fatal(err)
					}
				}
				for range 2 {
					limit++ // has the node write to the log
					stop(start())
				}
				n := start()
				for line := range strings.SplitSeq(c.before, ";") {
					if line != "" {
						run(t, n, line)
					}
				}
				stop(n)

				put := func(b []byte) fs.FileInfo {
					t.Helper()
					err := os.WriteFile(path, b, 0o600)
					st, serr := os.Stat(path)
					if err := errors.Join(err, serr); err != nil {
						t.Fatal(err)
					}
					return st
				}
				if c.loaded { // what can't be read stops the start and changes nothing
					put(theirs[:len(theirs)-3])
					if _, err := plainNode(t, o); err == nil || !strings.Contains(err.Error(), "as the initial data") {
						t.Errorf("a damaged file: %v", err)
					}
				}
				file := put(theirs)
				want := "$-1\r\n"
				if c.loaded {
					want = "$5\r\nhello\r\n"
				}
				n = start()
				if got := run(t, n, "GET greeting"); got != want {
					t.Errorf("GET replies %q, want %q", got, want)
				}
				if n.Files.HasLoaded(file) != c.loaded {
					t.Errorf("the node says that it loaded the file: %t", !c.loaded)
				}
				stop(n)
				if n.Files.HasLoaded(put(newer)) {
					t.Error("another file counts as loaded")
				}
				n = start()
				if got := run(t, n, "GET greeting"); got != want {
					t.Errorf("the second start has loaded the file: %q", got)
				}
				stop(n)
			})
		}
	}
}

// TestBeginBesideOwnFile: a node without a write doesn't begin anew with what it wrote itself, and finds
// what lies beside that.
func TestBeginBesideOwnFile(t *testing.T) {
	t.Parallel()
	theirs := fileWith(t, "SET greeting hello")
	dir := t.TempDir()
	files := aof.Dir{Path: filepath.Join(dir, "appendonlydir"), Name: "a.aof"}
	o := Options{Dir: filepath.Join(dir, "data"), Seed: Seed{RDB: filepath.Join(dir, "dump.rdb"), AOF: files}}
	if err := os.MkdirAll(files.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	start := func(want string) (began bool) {
		t.Helper()
		n, err := plainNode(t, o)
		if err != nil {
			t.Fatal(err)
		}
		if got := run(t, n, "GET greeting"); got != want {
			t.Errorf("GET replies %q, want %q", got, want)
		}
		began = n.Loaded() != fsm.Loaded{}
		var b bytes.Buffer
		if err := n.Files.Dump(&b, fsm.File{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		base := aof.NewManifest(files.Name)
		if err := errors.Join(n.Close(), os.WriteFile(o.Seed.RDB, b.Bytes(), 0o600), os.WriteFile(files.Base(base), b.Bytes(), 0o600),
			os.WriteFile(filepath.Join(files.Path, base.Increments[0].Name), nil, 0o600), files.WriteManifest(base)); err != nil {
			t.Fatal(err)
		}
		return began
	}
	for range 2 {
		if start("$-1\r\n") {
			t.Error("a node has loaded its own files")
		}
	}
	if err := os.WriteFile(o.Seed.RDB, theirs, 0o600); err != nil {
		t.Fatal(err)
	}
	start("$5\r\nhello\r\n")
	start("$5\r\nhello\r\n")

	// The one append-only file of Redis 6 takes the place of the node's own files.
	if err := errors.Join(os.RemoveAll(o.Dir), os.RemoveAll(files.Path), os.Remove(o.Seed.RDB), os.MkdirAll(files.Path, 0o700)); err != nil {
		t.Fatal(err)
	}
	start("$-1\r\n")
	if err := os.WriteFile(filepath.Join(dir, files.Name), fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$8\r\ngreeting\r\n$3\r\nold\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	start("$3\r\nold\r\n")
}
