package core

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
)

// TestOpenAhead has one replica that starts, one that is deleted and created again, and one that never starts.
func TestOpenAhead(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	opened := make(chan uint32, 10)
	var open atomic.Int32
	c := NewCore(Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger(), Files: func(group uint32, dir string) (*store.Files, error) {
		f, err := store.OpenFiles(dir, false, hclog.NewNullLogger())
		if opened <- group; err == nil {
			open.Add(1)
			closeFiles := f.Close
			f.Close = func() error { open.Add(-1); return closeFiles() }
		}
		return f, err
	}})
	must(c.LoadIdentity("plain"))
	r, key := NewReplicas(c, nil), []byte("key")
	for group := uint32(1); group <= 3; group++ {
		f, _, err := r.OpenFiles(group, 1)
		must(err)
		must(errors.Join(f.Stable.Set(key, []byte("old")), f.Close()))
	}

	closeUnused := r.OpenAhead()
	for range 6 {
		<-opened
	}
	must(r.Forget(2))
	for group, want := range map[uint32]string{1: "old", 2: ""} {
		f, err := c.Options.Files(group, datadir.GroupDir(c.Options.Dir, group))
		must(err)
		if got, _ := f.Stable.Get(key); string(got) != want {
			t.Errorf("shard %d has %q, want %q", group, got, want)
		}
		must(f.Close())
	}
	if closeUnused(); len(opened) != 1 || open.Load() != 0 {
		t.Errorf("%d replicas were opened again, and %d are still open", len(opened), open.Load())
	}
}
