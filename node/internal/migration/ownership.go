package migration

import (
	"context"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A migration step moves slots between shards: the target imports their keys under an ID called a
// ticket, the source seals the slots (stops serving them), and the slot map records the new owner.
// After an interruption, the source may serve sealed slots again only once that change of owner can
// no longer commit, or two shards would serve them.
//
// Each shard records the slots that it owns in its own log. This file brings that record in line
// with the slot map, after a change of leader and after a migration step was interrupted or lost
// messages.

// settleSlots makes a shard that this node leads serve its slots from the map. While a migration
// step is running, it only adds slots, and leaves the sealed ones to that step.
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
		if have == nil { // The shard serves all slots.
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

// settle makes a shard serve exactly its slots from the map. If it has sealed slots, any handover
// still in flight is fenced off first. The caller must have reserved the shard in ActiveSteps.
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
		// Incrementing the shard's guard makes the control group reject any change of owner that
		// was prepared earlier. From the returned epoch (a version of the map) on, the map
		// therefore shows for certain who owns the sealed slots.
		epoch, err := mvs.n.ProposeEpoch(ctx, slots.Change{Guard: group})
		if err == nil {
			if !mvs.knows(ctx, epoch) {
				return ctx.Err()
			}
			return mvs.own(g, group, sealed)
		}
		// Clients are waiting, so keep retrying through a control group election.
		if mvs.n.Sleep(ctx, fenceRetryDelay); ctx.Err() != nil || mvs.n.Stopping() || g.Serving() == 0 {
			return err
		}
	}
}

// fenceRetryDelay is the delay between attempts to fence off a handover.
const fenceRetryDelay = 10 * time.Millisecond

// own proposes the shard's slots from the map. If sealed is not 0, it is the log index of a seal,
// which own also lifts. The map must then already show whether the sealed slots have a new owner.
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

// tidySlots cleans up after migration steps in a shard that this node leads. It drops abandoned
// tickets and deletes the keys of slots that other shards own.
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
		if owner == 0 || owner == group { // Keep the keys of unassigned slots, which may return.
			strangers.Remove(uint16(slot))
		}
	}
	return purge(ctx, g, strangers)
}

// overdue reports whether a ticket is abandoned.
func (mvs *Moves) overdue(ctx context.Context, m *slots.Map, ticket string) bool {
	if move := fsm.MoveOf(ticket); move != noMove {
		mv := m.MoveOf(move)
		// An old map may predate the migration.
		return mv != nil && mv.Ended != 0 || mv == nil && mvs.n.MapIsNewest(ctx, m)
	}
	// The ticket is for empty slots, so no migration in the map tells whether it is still needed.
	// Such a step is short, and a retry uses a new ticket, so an old one has been abandoned.
	return mvs.settledGroups.readyFor(ticket) > idleFor
}

// purge deletes the keys of slots that a shard does not serve.
func purge(ctx context.Context, g *store.Group, set *fsm.SlotSet) error {
	left := 0
	count := func(m *fsm.Machine) { left = m.Transfer.KeysIn(set) }
	g.View(count)
	for pacer := g.NewPacer(); left > 0 && ctx.Err() == nil; pacer.Deleted() {
		before := left
		if err := g.Propose(&fsm.Unit{Ops: fsm.Purge(set, knob.PurgeKeys.Of(pacer.Keys()))}); err != nil {
			return err
		}
		if g.View(count); left == 0 || left == before {
			return nil // Any remaining keys are in slots that are served, sealed or being imported.
		}
	}
	return ctx.Err()
}

// SlotsOf returns the slots that a map assigns to a shard and the map's epoch, or nil if the shard
// is unknown.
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
