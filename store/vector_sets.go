package store

import (
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// LinkVectorSets maintains the graphs of all vector sets of the process until stop is closed. It shares
// its turns with the search indexes. Without it, vector sets are searched exactly.
func LinkVectorSets(stop <-chan struct{}) {
	var workers sync.WaitGroup
	for range cap(searchTurns) {
		workers.Go(func() { vectorset.Work(stop, func(step func() bool) { workOneTurn(stop, step) }) })
	}
	workers.Wait()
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
