package core

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// newDamaged creates the data directory of a stopped cluster node with a replica of group 1 and the
// given voters. The last of its three entries is damaged.
func newDamaged(t *testing.T, dir string, voters ...raft.ServerID) *datadir.Identity {
	t.Helper()
	id := &datadir.Identity{Version: 1, Node: strings.Repeat("a", 40), Mode: "cluster", Log: datadir.LogShared, Groups: map[uint32]bool{1: true}, Path: datadir.IdentityPath(dir)}
	f, ferr := store.OpenFiles(datadir.GroupDir(dir, 1), true, hclog.NewNullLogger())
	w, werr := wal.Open(datadir.SharedLogDir(dir), wal.Options{SegmentBytes: 64 << 10})
	if err := errors.Join(id.Save(), ferr, werr); err != nil {
		t.Fatal(err)
	}
	var c raft.Configuration
	for _, v := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: v, Address: raft.ServerAddress(v)})
	}
	l := w.Group(1)
	err := errors.Join(f.Close(), l.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}),
		l.StoreLog(&raft.Log{Index: 2, Term: 1, Data: []byte("second")}), l.StoreLog(&raft.Log{Index: 3, Term: 1, Data: []byte("third")}), w.Close())
	files, gerr := filepath.Glob(filepath.Join(datadir.SharedLogDir(dir), "*.log"))
	if err := errors.Join(err, gerr); err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil || strings.Count(string(text), "third") != 1 {
		t.Fatal("the entry isn't found", err)
	}
	if err := os.WriteFile(files[0], []byte(strings.Replace(string(text), "third", "thirD", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	return id
}

// TestRepairLog checks that automatic repair requires peers for every replica and marks the
// replicas as recovering, and that an operator can always force it.
func TestRepairLog(t *testing.T) {
	t.Parallel()
	self := raft.ServerID(strings.Repeat("a", 40))
	byNode := func(dir string, id *datadir.Identity) error {
		r := logRepair{dir: dir, id: id, reason: "the log is damaged"}
		_, err := r.run()
		return err
	}
	byOperator := func(vote bool) func(string, *datadir.Identity) error {
		return func(dir string, _ *datadir.Identity) error { return RepairLog(dir, vote, io.Discard) }
	}
	for _, c := range []struct {
		what       string
		voters     []raft.ServerID
		repair     func(dir string, id *datadir.Identity) error
		refused    string
		recovering bool
	}{
		{"the node, with others", []raft.ServerID{self, "b", "c"}, byNode, "", true},
		{"the node, alone", []raft.ServerID{self}, byNode, "no other node has them", false},
		{"the operator, alone", []raft.ServerID{self}, byOperator(false), "", false},
		{"the operator, with others", []raft.ServerID{self, "b", "c"}, byOperator(false), "", true},
		{"the operator, without a majority of the others", []raft.ServerID{self, "b", "c"}, byOperator(true), "", false},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := t.TempDir()
			id := newDamaged(t, dir, c.voters...)
			err := c.repair(dir, id)
			if c.refused != "" {
				if err == nil || !strings.Contains(err.Error(), c.refused) {
					t.Errorf("%v, want %q", err, c.refused)
				}
				var damage *wal.DamageError
				if _, err := wal.Open(datadir.SharedLogDir(dir), wal.Options{}); !errors.As(err, &damage) {
					t.Errorf("the log was changed: %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			w, err := wal.OpenToRead(datadir.SharedLogDir(dir))
			if err != nil {
				t.Fatal(err)
			}
			if last, _ := w.Group(1).LastIndex(); last != 2 {
				t.Errorf("the log ends with entry %d, want 2", last)
			}
			f, err := store.OpenFiles(datadir.GroupDir(dir, 1), true, hclog.NewNullLogger())
			if err != nil {
				t.Fatal(err)
			}
			reason, _ := f.Stable.Get([]byte("quorate-recovering"))
			if err := errors.Join(w.Close(), f.Close()); err != nil {
				t.Fatal(err)
			}
			if recovering := len(reason) > 0; recovering != c.recovering {
				t.Errorf("it recovers: %v, want %v", recovering, c.recovering)
			}
		})
	}
}
