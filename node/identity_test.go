package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store/checksum"
)

// openPlain starts a node in plain mode, at the level of the first release, and waits until it has its data.
func openPlain(t *testing.T, dir string) (*Node, error) {
	t.Helper()
	n, err := Open(Options{Dir: dir, Databases: 16, MaxLevel: func() rules.Level { return rules.First }, Fatal: func(err error) { panic(err) }, Logger: hclog.NewNullLogger()})
	if err != nil {
		return nil, err
	}
	if _, err = n.Opened(t.Context()); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	if !n.Ready(t.Context()) {
		t.Fatal("the test ended before the node was ready")
	}
	return n, nil
}

// runCommand runs a command on a node in plain mode.
func runCommand(n *Node, args ...string) (string, error) {
	b := make([][]byte, len(args))
	for i, a := range args {
		b[i] = []byte(a)
	}
	w := &resp.Writer{Proto: 2}
	err := n.Groups()[core.PlainGroup].Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: commands[args[0]], Args: b}}, Reply: w})
	return string(w.Buf), err
}

// TestFlippedIdentity flips each bit of a node's identity. With its checksum it says the same as before. As an earlier
// release wrote it, without one, it is refused, or says the same, or the node finds that its data
// contradicts it; in no case is anything deleted.
func TestFlippedIdentity(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n, err := openPlain(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	if r, err := runCommand(n, "SET", "k", "v"); err != nil || r != "+OK\r\n" {
		t.Fatal(r, err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	path := datadir.IdentityPath(dir)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, err := datadir.ReadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	read := func(text []byte) (*datadir.Identity, bool) {
		t.Helper()
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		id, err := datadir.ReadIdentity(dir)
		if err != nil {
			return nil, true
		}
		same := *id
		same.State = want.State
		return id, reflect.DeepEqual(&same, want)
	}
	flipped := func(text []byte, i int) []byte {
		b := bytes.Clone(text)
		b[i/8] ^= 1 << (i % 8)
		return b
	}
	for i := range 8 * len(text) {
		if id, same := read(flipped(text, i)); id == nil || !same || id.State != checksum.Repaired {
			t.Errorf("bit %d of\n%s: %+v", i, text, id)
		}
	}

	cut := bytes.LastIndex(text, []byte(",\n  \"checksum\""))
	old := append(bytes.Clone(text[:cut]), "\n}\n"...)
	if id, same := read(old); id == nil || !same || id.State != checksum.Missing {
		t.Fatalf("without its checksum it is read as %+v", id)
	}
	tried := map[string]bool{}
	for i := range 8 * len(old) {
		damaged := flipped(old, i)
		id, same := read(damaged)
		if same {
			continue
		}
		what := fmt.Sprint(id.Groups, id.GivenUp, id.Node == want.Node, id.Mode, id.Log, id.Cluster)
		if tried[what] {
			continue
		}
		tried[what] = true
		for range 2 { // also when it is tried again
			n, err := openPlain(t, dir)
			if err == nil {
				t.Errorf("a node has begun with\n%s", damaged)
				if err := n.Close(); err != nil {
					t.Error(err)
				}
			}
		}
	}
	if len(tried) < 3 {
		t.Errorf("only %v could be recognised by the data alone", tried)
	}
	for _, text := range [][]byte{flipped(text, 8*strings.Index(string(text), "\"1\"")+8+2), old} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		n, err := openPlain(t, dir)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := runCommand(n, "GET", "k"); err != nil || r != "$1\r\nv\r\n" {
			t.Errorf("GET: %q, %v", r, err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if id, err := datadir.ReadIdentity(dir); err != nil || id.State != checksum.Right {
			t.Errorf("the identity was left without a checksum that is right: %+v, %v", id, err)
		}
	}
}

// TestUnknownReplica: a replica that was used and that the identity names neither as there nor as removed is
// kept and the node refuses to start; files that were never used are no reason for that.
func TestUnknownReplica(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n, err := openPlain(t, dir)
	if err != nil {
		t.Fatal(err)
	}
	files, err := n.core.Options.Files(7, n.replicas.DirOf(7)) // as a crash leaves them before the identity names them
	if err := errors.Join(err, files.Close(), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n, err = openPlain(t, dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(n.replicas.DirOf(7)); !errors.Is(err, os.ErrNotExist) {
		t.Error("files that were never used are left:", err)
	}
	if files, err = n.core.Options.Files(7, n.replicas.DirOf(7)); err == nil {
		err = errors.Join(files.Stable.SetUint64([]byte("CurrentTerm"), 3), files.Close())
	}
	if err := errors.Join(err, n.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := openPlain(t, dir); err == nil || !strings.Contains(err.Error(), "replicas of shards [7], which are present") {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(datadir.GroupDir(dir, 7), "raft.db")); err != nil {
		t.Error(err)
	}
}

// TestNewerData: a build that is too old for a node's data says which release is needed, and changes nothing.
func TestNewerData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	id := &datadir.Identity{Version: rules.Newest + 1, Needs: "9.9.0", Node: datadir.NewID(), Mode: "plain", Groups: map[uint32]bool{}, Path: datadir.IdentityPath(dir)}
	if err := id.Save(); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(id.Path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := openPlain(t, dir); err == nil || !strings.Contains(err.Error(), "release 9.9.0 or a later one is needed") {
		t.Errorf("it says %v", err)
	}
	if after, err := os.ReadFile(id.Path); err != nil || !bytes.Equal(after, before) {
		t.Errorf("the identity was changed: %v", err)
	}
}
