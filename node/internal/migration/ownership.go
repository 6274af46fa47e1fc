package migration

import (
	"context"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// What a group serves, as its log says, is brought to what the map says: after a change of its leader, and when a shift was
// broken off or its messages were lost.

// settleSlots has a group that this node leads serve what the map gives it. While it gives slots away it only gets more.
func (mvs *Moves) settleSlots(ctx context.Context, g *store.Group, group uint32) error {
	if mvs.steps.begin(group) {
		defer mvs.steps.end(group)
		return mvs.settle(ctx, g, group)
	}
	want, epoch := SlotsOf(mvs.n.Map(), group)
	if want == nil {
		return nil
	}
	gained := false
	g.View(func(m *fsm.Machine) {
		have, _ := m.Owned()
		if have == nil { // it serves all
			return
		}
		sealed, _ := m.Transfer.Sealed()
		for i := range want {
			if want[i] &^= have[i]; sealed != nil {
				want[i] &^= sealed[i]
			}
			gained = gained || want[i] != 0
		}
	})
	if !gained {
		return nil
	}
	return g.Propose(&fsm.Unit{Ops: fsm.Gain(want, epoch)})
}

// settle has a group serve what the map gives it, and nothing else. Where it has sealed slots, shifts that may still be on their
// way are called off first. The caller has begun a shift.
func (mvs *Moves) settle(ctx context.Context, g *store.Group, group uint32) error {
	var slotsSealed *fsm.SlotSet
	sealed := uint64(0)
	g.View(func(m *fsm.Machine) { slotsSealed, sealed = m.Transfer.Sealed() })
	if slotsSealed == nil {
		return mvs.own(g, group, 0)
	}
	if mvs.n.Map().Groups[group] == nil {
		return nil
	}
	for {
		epoch, err := mvs.n.ProposeEpoch(ctx, slots.Change{Guard: group})
		if err == nil {
			if !mvs.knows(ctx, epoch) {
				return ctx.Err()
			}
			return mvs.own(g, group, sealed)
		}
		// Clients wait for it, perhaps while the control group elects a leader.
		if mvs.n.Sleep(ctx, tryGuard); ctx.Err() != nil || mvs.n.Stopping() || g.Serving() == 0 {
			return err
		}
	}
}

// tryGuard is how long the control group is left alone after it has not called off a shift.
const tryGuard = 10 * time.Millisecond

// own has a group serve what the map gives it. sealed names a seal about whose slots this map is certain, and which is lifted;
// 0: none.
func (mvs *Moves) own(g *store.Group, group uint32, sealed uint64) error {
	want, epoch := SlotsOf(mvs.n.Map(), group)
	if want == nil {
		return nil
	}
	var ops []fsm.Op
	if sealed != 0 {
		ops = fsm.Lift(sealed, want, epoch)
	} else {
		g.View(func(m *fsm.Machine) {
			if have, at := m.Owned(); (have == nil || *have != *want) && at <= epoch {
				ops = fsm.Own(want, epoch)
			}
		})
	}
	if ops == nil {
		return nil
	}
	return g.Propose(&fsm.Unit{Ops: ops})
}

// tidySlots ends what shifts have left behind in a group that this node leads: keys of slots that others serve, and the
// readiness for keys that won't come any more.
func (mvs *Moves) tidySlots(ctx context.Context, m *slots.Map, g *store.Group, group uint32) error {
	var takes []string
	var strangers *fsm.SlotSet
	g.View(func(mm *fsm.Machine) { takes, strangers = mm.Transfer.Takes(), mm.Transfer.Strangers() })
	for _, ticket := range takes {
		if !mvs.overdue(ctx, m, ticket) {
			continue
		}
		if err := g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Drop(ticket)}}); err != nil {
			return err
		}
	}
	if strangers == nil {
		return nil
	}
	for slot, owner := range m.Slots {
		if owner == 0 || owner == group { // keys of slots that nobody serves stay, in case that they come back
			strangers.Remove(uint16(slot))
		}
	}
	return purge(ctx, g, strangers)
}

// overdue reports whether nothing will come for a ticket any more.
func (mvs *Moves) overdue(ctx context.Context, m *slots.Map, ticket string) bool {
	if move := fsm.MoveOf(ticket); move != noMove {
		mv := m.MoveOf(move)
		return mv != nil && mv.Ended != 0 || mv == nil && mvs.n.MapIsNewest(ctx, m) // a map from before the move says nothing
	}
	return mvs.settledGroups.readyFor(ticket) > idleFor // the slots come within a moment, or in another attempt
}

// purge deletes keys of slots that a group doesn't serve.
func purge(ctx context.Context, g *store.Group, set *fsm.SlotSet) error {
	for ctx.Err() == nil {
		left := 0
		g.View(func(m *fsm.Machine) { left = m.Transfer.KeysIn(set) })
		steps := fsm.Purge(set, purgeAtOnce)
		if left == 0 || len(steps) == 0 {
			return nil
		}
		before, began := left, time.Now()
		if err := g.Propose(&fsm.Unit{Ops: steps}); err != nil {
			return err
		}
		restAsLong(ctx, began) // clients wait for each entry
		if g.View(func(m *fsm.Machine) { left = m.Transfer.KeysIn(set) }); left == before {
			return nil // they are needed
		}
	}
	return ctx.Err()
}

// SlotsOf returns the slots that a map gives a group, nil if it doesn't know the group.
func SlotsOf(m *slots.Map, group uint32) (*fsm.SlotSet, uint64) {
	if m.Groups[group] == nil {
		return nil, 0
	}
	var set fsm.SlotSet
	for slot := range hashslot.Count {
		if m.Slots[slot] == group {
			set.Add(uint16(slot), uint16(slot))
		}
	}
	return &set, m.Epoch
}
