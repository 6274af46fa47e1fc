package core

import (
	"os"
	"path/filepath"
	"sync"

	"github.com/quorate/quorate/store"
)

// After a restart, the shards start only when the control group has a leader, and with it the slot map.
// Opening a replica's files takes two flushes, so this file does that during the election.
//
// The alternative is to start the shards before the map is known, which would overlap both elections.
// But a shard needs the map and the replicated settings to serve, and to recover from a failure.

// earlyFiles are the files of a replica that has not started yet.
type earlyFiles struct {
	ready chan struct{} // Closed when files is set.
	files *store.Files  // Nil after an error, which the next attempt reports.
	bolt  os.FileInfo
}

// OpenAhead begins to open the files of this node's shards, and makes Options.Files return them. Call it
// before any shard starts. closeUnused closes those that have not been requested.
func (r *Replicas) OpenAhead() (closeUnused func()) {
	var waiting sync.Map // Of *earlyFiles, by group.
	open := r.n.Options.Files
	statBolt := func(group uint32) (os.FileInfo, error) { return os.Stat(filepath.Join(r.DirOf(group), "raft.db")) }
	for group := range r.n.Identity().Groups {
		if bolt, err := statBolt(group); err == nil && group != ControlGroup {
			e := &earlyFiles{ready: make(chan struct{}), bolt: bolt}
			waiting.Store(group, e)
			go func() { // Awaited by whoever takes e.
				defer close(e.ready)
				e.files, _ = open(group, r.DirOf(group))
			}()
		}
	}
	r.n.Options.Files = func(group uint32, dir string) (*store.Files, error) {
		if found, ok := waiting.LoadAndDelete(group); ok {
			e := found.(*earlyFiles)
			<-e.ready
			// The replica may have been deleted or replaced meanwhile.
			if now, err := statBolt(group); e.files != nil && err == nil && os.SameFile(now, e.bolt) {
				return e.files, nil
			}
			e.close()
		}
		return open(group, dir)
	}
	return func() {
		for group := range waiting.Range {
			if found, ok := waiting.LoadAndDelete(group); ok {
				found.(*earlyFiles).close()
			}
		}
	}
}

func (e *earlyFiles) close() {
	if <-e.ready; e.files != nil {
		_ = e.files.Close() // Nothing was written.
	}
}
