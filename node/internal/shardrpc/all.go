package shardrpc

import (
	"sync"

	"github.com/quorate/quorate/fsm"
)

// Each asks n shards in parallel, and returns when all have answered. The last call of ask runs on the
// caller's goroutine.
func Each(n int, ask func(i int)) {
	var others sync.WaitGroup
	defer others.Wait()
	for i := range n - 1 {
		others.Go(func() { ask(i) }) // Awaited above.
	}
	if n > 0 {
		ask(n - 1)
	}
}

// Coverage adds up the slots for which shards have answered. While slots migrate, shards that answer at
// different times can omit a slot or include it twice. The zero value is empty.
type Coverage struct {
	slots fsm.SlotSet
	twice bool
}

// Add records the slots of one answer.
func (c *Coverage) Add(served *fsm.SlotSet) { c.twice = !c.slots.Join(served) || c.twice }

// Exact reports whether each slot was in exactly one answer.
func (c *Coverage) Exact() bool { return !c.twice && c.slots.All() }
