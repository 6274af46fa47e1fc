package store

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/vector/vectorset"
)

// linkVectorSets maintains the graphs of vector sets until stop is closed. Each replica contributes
// one such worker to the process. They share their turns with the search indexes.
func linkVectorSets(stop <-chan struct{}) {
	vectorset.Work(stop, func(step func() bool) { workOneTurn(stop, step) })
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
