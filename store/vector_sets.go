package store

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// This file runs the background work for vector sets (VADD, VSIM). A write only stores its vector,
// and workers later link it into an HNSW graph for approximate search. Graphs are local caches,
// which are saved so that a restart need not rebuild them. Each worker needs a turn, which limits
// how many processors such work can take from commands (see Search).

// A VectorSetHost is the node on which LinkVectorSets runs.
type VectorSetHost interface {
	Groups() map[uint32]*Group
	Disk() *Disk
	Log() hclog.Logger
}

// LinkVectorSets maintains the graphs of all vector sets of the process until stop is closed, and
// saves them below dir. It waits while loading returns true at startup, and shares its turns with
// the search indexes. Without it, vector sets are searched exactly.
func LinkVectorSets(n VectorSetHost, dir string, loading func() bool, stop <-chan struct{}) {
	if !awaitReplay(n, loading, stop) {
		return
	}
	files := openSetFiles(graphFiles{dir: filepath.Join(dir, setGraphDir), disk: n.Disk(), log: n.Log()})
	var workers sync.WaitGroup
	for range cap(searchTurns) {
		workers.Go(func() { vectorset.Work(stop, files.load, func(step func() bool) { workOneTurn(stop, step) }) })
	}
	for retry.SleepOrStop(context.Background(), stop, knob.SaveGraphs.Time(saveInterval)) {
		files.saveAll(false)
		if !loading() {
			files.prune(time.Now().Add(-unusedFileLife))
		}
	}
	workers.Wait()
	files.saveAll(true)
}

// awaitReplay waits until the sets are complete, so that they match their files. It gives up on a
// shard that stays without a primary, and returns false if stop is closed.
func awaitReplay(n VectorSetHost, loading func() bool, stop <-chan struct{}) bool {
	const primaryTimeout = time.Minute
	lastLoading := time.Now()
	for retry.SleepOrStop(context.Background(), stop, graphInterval) {
		if loading() {
			lastLoading = time.Now()
			continue
		}
		all := true
		for _, g := range n.Groups() {
			_, through := g.Startup.Replaying()
			all = all && through
		}
		if all || time.Since(lastLoading) > primaryTimeout {
			return true
		}
	}
	return false
}

// growsCongestedSet reports whether a batch may add to a vector set whose graph is falling behind.
func growsCongestedSet(u *fsm.Unit) (found bool) {
	for i := 0; i < len(u.Ops) && !found && vectorset.AnyCongested(); i++ {
		if u.Ops[i].Growth() == 0 {
			continue
		}
		u.Ops[i].Uses(func(db int, key []byte, use fsm.Use) {
			found = found || use.Writes && vectorset.Congested(vectorset.Key{DB: db, Name: string(key)})
		})
	}
	return found
}
