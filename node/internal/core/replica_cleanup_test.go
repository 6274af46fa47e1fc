package core

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// TestForget checks that the next start completes an interrupted deletion of a replica, and leaves
// the other replicas intact.
func TestForget(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	all := newMigrated(t, base)
	given := all[7]
	delete(all, 7)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func(dir string) *Replicas {
		t.Helper()
		id, err := datadir.ReadIdentity(dir)
		check(err)
		r := NewReplicas(NewCore(Options{Dir: dir, Logger: hclog.NewNullLogger()}), nil)
		r.n.id = id
		w, err := wal.Open(datadir.SharedLogDir(dir), wal.Options{})
		check(err)
		r.wal.Store(w)
		r.n.Options.Files = func(g uint32, dir string) (*store.Files, error) {
			f, err := store.OpenFiles(dir, true, r.n.Log)
			if err == nil {
				f.Log = r.SharedLog().Group(g)
			}
			return f, err
		}
		return r
	}
	note := func(r *Replicas) error {
		delete(r.n.id.Groups, 7)
		r.n.id.GivenUp[7] = true
		return r.n.id.Save()
	}
	for what, crash := range map[string]func(r *Replicas) error{
		"complete":           func(r *Replicas) error { return r.Forget(7) },
		"after the identity": note,
		"after the log":      func(r *Replicas) error { return errors.Join(note(r), r.SharedLog().Drop(7)) },
		"in the middle of the files": func(r *Replicas) error {
			return errors.Join(note(r), r.SharedLog().Drop(7), os.Remove(filepath.Join(r.DirOf(7), "raft.db")))
		},
		"after the files, but the log's end was lost": func(r *Replicas) error { return errors.Join(note(r), os.RemoveAll(r.DirOf(7))) },
	} {
		dir := t.TempDir()
		check(os.CopyFS(dir, os.DirFS(base)))
		r := start(dir)
		check(crash(r))
		check(r.SharedLog().Close())

		r = start(dir)
		check(r.CheckFiles())
		if _, err := os.Stat(r.DirOf(7)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: the directory is left", what)
		}
		if last, _ := r.SharedLog().Group(7).LastIndex(); last != 0 {
			t.Errorf("%s: entries up to %d are left", what, last)
		}
		// A new replica of the same group is empty.
		r.n.Disk = &store.Disk{} // It only has to be non-nil.
		r.mu.Lock()
		f, err := r.files(7, 2)
		r.mu.Unlock()
		if err != nil {
			t.Fatalf("%s: nothing can be opened in its place: %v", what, err)
		}
		check(f.Log.StoreLogs([]*raft.Log{given[0]}))
		check(f.Close())
		check(r.Forget(7))
		check(r.SharedLog().Close())
		if err := all.held(dir, datadir.LogShared); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}
