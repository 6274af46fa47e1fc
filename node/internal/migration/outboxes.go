package migration

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file keeps slot migration from losing events of change capture (CHANGES). A shard queues the
// changes of each operation as an item in an outbox, until the capture's Redis stream has them.
// Outboxes do not migrate with the slots, so they would be deleted with an emptied shard.

// drainTimeout is how long a step waits for captured changes to be delivered.
const drainTimeout = time.Second

// undelivered returns the last item of each outbox that has any, by the ID of its capture.
func undelivered(g *store.Group) map[uint64]capture.Cursor {
	last := map[uint64]capture.Cursor{}
	g.View(func(m *fsm.Machine) {
		for _, def := range m.Captures().Definitions() {
			if o := m.Captures().Outbox(def.ID); len(o.Items) > 0 {
				last[def.ID] = o.Last()
			}
		}
	})
	return last
}

// drainOutboxes waits until the changes captured so far are delivered, if the step takes the
// shard's last slots. A shard without slots can be removed at any time, together with its node. A
// step that only unassigns the slots does not wait.
func (s *migrationStep) drainOutboxes(ctx context.Context) error {
	goals := undelivered(s.g)
	drained := func() (done bool) {
		s.g.View(func(m *fsm.Machine) {
			for id, goal := range goals {
				if o := m.Captures().Outbox(id); o == nil || o.Base.Source != goal.Source || o.Base.Number >= goal.Number {
					delete(goals, id)
				}
			}
			done = len(goals) == 0 || s.to == 0 || !s.out.TakesLastSlots()
		})
		return done
	}
	ctx, cancel := context.WithTimeout(ctx, s.of.n.Allowing(drainTimeout))
	defer cancel()
	if !drained() && !core.PollFast(ctx, drained) {
		return errors.New("TRYAGAIN the shard keeps its last slots until its captured changes are delivered: see CHANGES LIST")
	}
	return nil
}
