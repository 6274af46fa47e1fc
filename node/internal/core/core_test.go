package core

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/datadir"
)

// TestUpdateIdentity checks that the identity changes on disk first, and not at all after an error.
func TestUpdateIdentity(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	c := NewCore(Options{Dir: dir})
	var err error
	if c.id, err = datadir.LoadIdentity(dir, "plain", hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	begin := func(group uint32) func(*datadir.Identity) bool {
		return func(next *datadir.Identity) bool { next.Groups[group] = true; return true }
	}
	if err := c.UpdateIdentity(begin(1)); err != nil {
		t.Fatal(err)
	}
	saved, err := datadir.ReadIdentity(dir)
	if err != nil || !saved.Groups[1] || !c.Identity().Groups[1] {
		t.Errorf("group 1 isn't noted: %v on the disk, error %v", saved.Groups, err)
	}
	c.Identity().Groups[2] = true // A copy.
	if err := c.UpdateIdentity(func(next *datadir.Identity) bool { next.Groups[3] = true; return false }); err != nil {
		t.Error(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := c.UpdateIdentity(begin(4)); err == nil {
		t.Error("the identity was written where there is no directory")
	}
	if want := map[uint32]bool{1: true}; !maps.Equal(c.Identity().Groups, want) {
		t.Errorf("the node has groups %v, not %v", c.Identity().Groups, want)
	}
}

// TestWhenClustered checks that each hook runs once, when the node becomes clustered.
func TestWhenClustered(t *testing.T) {
	c, calls := NewCore(Options{}), 0
	c.WhenClustered(func() { calls++ })
	if calls != 0 {
		t.Error("called while the node is alone")
	}
	c.SetClustered()
	c.RunClusteredHooks()
	c.RunClusteredHooks()
	c.WhenClustered(func() { calls += 10 })
	if calls != 11 {
		t.Errorf("%d instead of 11", calls)
	}
}

// TestEnd checks that shutdown waits for running tasks and rejects new ones.
func TestEnd(t *testing.T) {
	c, ended := NewCore(Options{}), false
	if !c.Spawn(func() { <-c.Stop; ended = true }) {
		t.Fatal("a node that runs begins nothing")
	}
	done, ok := c.DelayClose()
	if !ok {
		t.Fatal("a node that runs doesn't wait")
	}
	go func() { <-c.Stop; done() }() // Ends with the node.
	if !c.EndTasks() || !ended {
		t.Error("the end didn't wait")
	}
	if _, ok := c.DelayClose(); ok || c.Spawn(func() {}) || c.EndTasks() {
		t.Error("something began after the end")
	}
}
