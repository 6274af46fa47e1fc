package captures

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file collects the state of change capture (CHANGES) from all shards, because no single shard
// knows whether a capture's Redis stream is up to date. Each reports its copy of the catalog (the
// definitions) and its outboxes (the changes that await delivery). A position says which changes a
// stream has received. Positions are comparable only within one epoch, and a new epoch begins
// whenever changes may have been lost.

// slotMap returns the slot map, which is empty on a standalone node.
func (c *Captures) slotMap() (*slots.Map, error) {
	m := c.n.Map()
	if c.n.Clustered() && m.Cluster == "" {
		return nil, errors.New("this node does not know the slot map yet")
	}
	return m, nil
}

// supported reports whether all nodes answer requests about captures.
func (c *Captures) supported(m *slots.Map) bool { return max(c.n.Level(), m.Level).Has(rules.Captures) }

func (c *Captures) oneShard(m *slots.Map) bool { return !c.n.ClusterMode() && !m.Sharded() }

func (c *Captures) shardOf(slot uint16) (uint32, error) {
	switch m, err := c.slotMap(); {
	case err != nil:
		return 0, err
	case c.oneShard(m):
		return core.PlainGroup, nil
	case m.Slots[slot] == 0:
		return 0, fmt.Errorf("slot %d is not assigned", slot)
	default:
		return m.Slots[slot], nil
	}
}

// survey holds the status of the shards that have answered.
type survey map[uint32]*status

// surveyAll asks all shards, even those without slots, and offers them a catalog, which may be zero.
// It also returns an error unless all have answered, and together served every assigned slot. The
// latter reveals shards that this node does not know yet.
func (c *Captures) surveyAll(ctx context.Context, offer catalog.Catalog) (survey, error) {
	m, err := c.slotMap()
	if err != nil {
		return nil, err
	}
	ids := m.GroupIDs()
	if c.oneShard(m) {
		ids = []uint32{core.PlainGroup}
	}
	answers, errs := make([]*status, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		// Awaited below.
		wg.Go(func() { answers[i], errs[i] = c.ask(ctx, request{Shard: id, Catalog: offer}) })
	}
	wg.Wait()
	s := survey{}
	for i, id := range ids {
		if answers[i] != nil {
			s[id] = answers[i]
		}
	}
	return s, cmp.Or(cmp.Or(errs...), c.checkCoverage(m, s))
}

// checkCoverage returns errMigrating if none of the surveyed shards serves some assigned slot. A
// shard whose Slots is nil serves all.
func (c *Captures) checkCoverage(m *slots.Map, s survey) error {
	var served fsm.SlotSet
	for _, shard := range s {
		if shard.Slots == nil {
			return nil
		}
		served.Join(shard.Slots)
	}
	for slot, owner := range &m.Slots {
		if !served.Has(uint16(slot)) && (owner != 0 || !c.n.ClusterMode()) {
			return errMigrating
		}
	}
	return nil
}

// newest returns the status with the newest catalog.
func (s survey) newest() *status {
	var newest *status
	for _, shard := range s {
		if newest == nil || shard.Catalog.Version > newest.Catalog.Version {
			newest = shard
		}
	}
	return cmp.Or(newest, &status{})
}

// stream returns the status of a capture's stream from the shard that serves it, or nil. occupied
// means that the stream cannot be created because another key has its name.
func (s survey) stream(id uint64) (found *fsm.StreamStatus, occupied bool) {
	for _, shard := range s {
		o := shard.Outboxes[id]
		found, occupied = cmp.Or(found, o.Stream), occupied || o.Occupied
	}
	return found, occupied
}

var errUnsettled = errors.New("the shards do not agree on the capture yet")

// recorded returns the position at which a stream has all that the shards had recorded. CHANGES
// HEAD waits for the stream to reach it. If some shards are in an earlier epoch, recorded moves
// them to the latest and fails. It also fails in a secondary region, which records no changes.
func (c *Captures) recorded(ctx context.Context, s survey, id uint64) (goal capture.Position, err error) {
	for _, shard := range s {
		o, known := shard.Outboxes[id]
		if !known || shard.Secondary {
			return goal, errUnsettled
		}
		goal.Epoch, goal.Cursors = max(goal.Epoch, o.Epoch), goal.Cursors.Max(o.Vector)
	}
	for number, shard := range s {
		if shard.Outboxes[id].Epoch < goal.Epoch {
			_, err = c.ask(ctx, request{Shard: number, Message: fsm.AcknowledgeItems(id, &capture.Position{Epoch: goal.Epoch})})
			err = cmp.Or(err, errUnsettled)
		}
	}
	return goal, err
}

// streamOf returns the status of a capture's stream, which must have started in the given epoch.
func (c *Captures) streamOf(ctx context.Context, def *catalog.Capture, epoch capture.Epoch) (*fsm.StreamStatus, error) {
	shard, err := c.askAt(ctx, def.Slot(), request{})
	if err != nil {
		return nil, err
	}
	stream := shard.Outboxes[def.ID].Stream
	// A stream starts with a reset entry, so one without resets has not started.
	if stream == nil || stream.Position.Resets == 0 || stream.Position.Epoch != epoch {
		return nil, errUnsettled
	}
	return stream, nil
}
