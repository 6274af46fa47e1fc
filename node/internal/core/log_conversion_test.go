package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// migrated holds the expected log entries of each group.
type migrated map[uint32][]*raft.Log

// newMigrated creates the data directory of a stopped node with a shared log.
func newMigrated(t *testing.T, dir string) migrated {
	t.Helper()
	id := &datadir.Identity{Version: 1, Node: datadir.NewID(), Mode: "plain", Log: datadir.LogShared, Groups: map[uint32]bool{0: true, 1: true, 7: true}, Path: datadir.IdentityPath(dir)}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(id.Save())
	w, err := wal.Open(datadir.SharedLogDir(dir), wal.Options{SegmentBytes: 64 << 10})
	check(err)
	all := migrated{0: nil, 1: nil, 7: nil}
	for g := range all {
		f, err := store.OpenFiles(datadir.GroupDir(dir, g), true, hclog.NewNullLogger())
		check(err)
		check(f.Stable.SetUint64([]byte("CurrentTerm"), uint64(g)+3))
		check(f.Close())
	}
	for i := uint64(1); i <= 2500; i++ { // More than one write's worth, and trimmed.
		e := &raft.Log{Index: i, Term: 1 + i/1000, Type: raft.LogType(i % 3), Data: bytes.Repeat([]byte{byte(i)}, int(i)%900), Extensions: []byte("x")[:i%2]}
		all[1] = append(all[1], e)
	}
	for some := range slices.Chunk(all[1], 100) { // One sync for each.
		check(w.Group(1).StoreLogs(some))
	}
	check(w.Group(1).DeleteRange(1, 300))
	all[1] = all[1][300:]
	e := &raft.Log{Index: 9000, Term: 4, Data: []byte("behind a snapshot")}
	check(w.Group(7).StoreLog(e))
	all[7] = []*raft.Log{e}
	check(w.Close())
	return all
}

// held returns an error unless the node's log has the given format and is complete.
func (all migrated) held(dir, kind string) (err error) {
	id, err := datadir.ReadIdentity(dir)
	if err != nil {
		return err
	}
	if id.Log != kind {
		return fmt.Errorf("the log is in %s, want %s", id.Log, kind)
	}
	var w *wal.WAL
	if kind == datadir.LogShared {
		if _, err := os.Stat(datadir.SharedLogDir(dir)); err != nil {
			return err
		}
		if w, err = wal.Open(datadir.SharedLogDir(dir), wal.Options{}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, w.Close()) }()
	}
	for g, want := range all {
		f, err := store.OpenFiles(datadir.GroupDir(dir, g), true, hclog.NewNullLogger())
		if err != nil {
			return err
		}
		defer f.Close()
		if term, err := f.Stable.GetUint64([]byte("CurrentTerm")); err != nil || term != uint64(g)+3 {
			return fmt.Errorf("group %d is in term %d, %v", g, term, err)
		}
		l := f.Log
		if w != nil {
			l = w.Group(g)
		}
		first, last, err := datadir.LogBounds(l)
		if err != nil {
			return err
		}
		if len(want) == 0 {
			if first != 0 {
				return fmt.Errorf("group %d begins at %d, want nothing", g, first)
			}
			continue
		}
		if first != want[0].Index || last != want[len(want)-1].Index {
			return fmt.Errorf("group %d has %d to %d, want %d to %d", g, first, last, want[0].Index, want[len(want)-1].Index)
		}
		for _, e := range want {
			var got raft.Log
			if err := l.GetLog(e.Index, &got); err != nil {
				return err
			}
			if got.Term != e.Term || got.Type != e.Type || !bytes.Equal(got.Data, e.Data) || !bytes.Equal(got.Extensions, e.Extensions) {
				return fmt.Errorf("group %d, entry %d differs", g, e.Index)
			}
		}
	}
	return nil
}

// TestMigrateLog converts a log in both directions and interrupts each step once. The old log must
// stay intact until the switch, and a second run must finish the work.
func TestMigrateLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	all := newMigrated(t, dir)
	if err := all.held(dir, datadir.LogShared); err != nil {
		t.Fatal(err)
	}
	crash := errors.New("crash")
	aside, kept := datadir.SharedLogDir(dir)+".new", filepath.Join(dir, "kept")
	move := func(from, to string) {
		t.Helper()
		if err := os.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	kind := datadir.LogShared
	for _, to := range []string{datadir.LogBolt, datadir.LogShared, datadir.LogBolt, datadir.LogShared} {
		steps := 0
		for at := 1; ; at++ {
			n := 0
			m := &logConversion{dir: dir, to: to, progress: io.Discard, step: func(string) error {
				if n++; n == at {
					move(aside, kept) // A crash deletes nothing.
					return crash
				}
				return nil
			}}
			err := m.run()
			move(kept, aside)
			if err != nil && !errors.Is(err, crash) {
				t.Fatalf("to %s, stopped at step %d: %v", to, at, err)
			}
			if err := errors.Join(all.held(dir, kind)); err != nil {
				if err := all.held(dir, to); err != nil {
					t.Fatalf("to %s, stopped at step %d: %v", to, at, err)
				}
				kind = to
			}
			if err == nil {
				break
			}
			steps++
		}
		if kind != to {
			t.Fatalf("the log is in %s, want %s", kind, to)
		}
		if steps < 6 {
			t.Errorf("to %s: stopped at %d steps only", to, steps)
		}
		// No files of the other format remain.
		if _, err := os.Stat(datadir.SharedLogDir(dir)); (err == nil) != (to == datadir.LogShared) {
			t.Errorf("to %s: the directory of the shared log: %v", to, err)
		}
		if _, err := os.Stat(aside); err == nil {
			t.Errorf("to %s: a half-written log is left", to)
		}
		if to == datadir.LogShared {
			f, err := store.OpenFiles(datadir.GroupDir(dir, 1), true, hclog.NewNullLogger())
			if err != nil {
				t.Fatal(err)
			}
			if last, _ := f.Log.LastIndex(); last != 0 {
				t.Errorf("the old log still has entries up to %d", last)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestMigrateLogNoRoom checks that a conversion that fills the disk deletes its partial output.
func TestMigrateLogNoRoom(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	newMigrated(t, dir)
	if err := MigrateLog(t.Context(), dir, datadir.LogBolt, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"write", "sync", "rename"} {
		m := &logConversion{dir: dir, to: datadir.LogShared, progress: io.Discard, step: func(what string) error {
			if what == at {
				return unix.ENOSPC
			}
			return nil
		}}
		if err := m.run(); !errors.Is(err, unix.ENOSPC) {
			t.Errorf("%s: %v", at, err)
		}
		if left, _ := filepath.Glob(datadir.SharedLogDir(dir) + "*"); len(left) > 0 {
			t.Errorf("%s: %v is left", at, left)
		}
	}
}

// TestMigrateLogRefuses checks that invalid conversions are rejected.
func TestMigrateLogRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	refused := func(want, to string) {
		t.Helper()
		err := MigrateLog(context.Background(), dir, to, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("to %s: %v, want %q", to, err, want)
		}
	}
	refused("no node data:", datadir.LogBolt)
	if names, _ := os.ReadDir(dir); len(names) > 0 {
		t.Errorf("%v was made in a directory that is none of a node", names)
	}
	all := newMigrated(t, dir)
	refused("unknown log store", "leveldb")
	lock, err := datadir.LockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	refused("in use by another process", datadir.LogBolt)
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := MigrateLog(ctx, dir, datadir.LogBolt, io.Discard); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	// A damaged log is not partially converted.
	segments, _ := filepath.Glob(filepath.Join(datadir.SharedLogDir(dir), "*.log"))
	text, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	spoilt := bytes.Clone(text)
	spoilt[700] ^= 1
	if err := os.WriteFile(segments[0], spoilt, 0o600); err != nil {
		t.Fatal(err)
	}
	refused("damaged", datadir.LogBolt)
	if err := os.WriteFile(segments[0], text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := all.held(dir, datadir.LogShared); err != nil {
		t.Error(err)
	}
	if err := os.Rename(datadir.SharedLogDir(dir), filepath.Join(dir, "elsewhere")); err != nil {
		t.Fatal(err)
	}
	refused("log is missing", datadir.LogBolt)
	if err := os.Rename(filepath.Join(dir, "elsewhere"), datadir.SharedLogDir(dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(datadir.GroupDir(dir, 7), "raft.db"), filepath.Join(dir, "away")); err != nil {
		t.Fatal(err)
	}
	refused("log of group 7 is missing", datadir.LogBolt)
}

// TestMigrateLogOfAnother checks that the files keep their owner when root converts another user's
// log.
func TestMigrateLogOfAnother(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can")
	}
	dir := t.TempDir()
	newMigrated(t, dir)
	const owner = 12345
	each := func(do func(path string) error) {
		t.Helper()
		if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error { return errors.Join(err, do(path)) }); err != nil {
			t.Fatal(err)
		}
	}
	each(func(path string) error { return os.Chown(path, owner, owner) })
	for _, to := range []string{datadir.LogBolt, datadir.LogShared} {
		if err := MigrateLog(t.Context(), dir, to, io.Discard); err != nil {
			t.Fatal(err)
		}
		each(func(path string) error {
			var st unix.Stat_t
			if err := unix.Stat(path, &st); err != nil || st.Uid != owner || st.Gid != owner {
				return fmt.Errorf("%s belongs to %d:%d, %v", path, st.Uid, st.Gid, err)
			}
			return nil
		})
	}
}
