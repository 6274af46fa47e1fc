package migration

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file handles the requests that shard leaders exchange during a migration step, which moves a
// set of slots to another shard (step.go). The source asks the target to prepare (take), sends it
// the keys in chunks (into), and finally tells it to serve the slots (own). A ticket identifies the
// attempt, so that the target can refuse the chunks of an earlier one. A node can also ask the
// source to give up slots without copying keys (give), for example to unassign them or because they
// are empty.

type takeRequest struct {
	Group  uint32        `json:"group"`
	Ticket string        `json:"ticket"` // fsm.Ticket.
	Slots  []slots.Range `json:"slots"`
	// Function libraries, for a shard without slots.
	Libraries []string `json:"libraries,omitempty"`
	Restored  bool     `json:"restored,omitempty"` // See takeLibraries.
}

type ownRequest struct {
	Group uint32 `json:"group"`
	// The slots that the map assigns, or is about to assign, to the shard.
	Slots []slots.Range `json:"slots"`
	Epoch uint64        `json:"epoch"` // The epoch of that map.
}

// GiveRequest asks a shard's leader to give up slots without migrating keys.
type GiveRequest struct {
	Group uint32        `json:"group"`
	To    uint32        `json:"to"` // Zero unassigns the slots.
	Slots []slots.Range `json:"slots"`
	Empty bool          `json:"empty,omitempty"` // Fail if the slots have keys.
}

// serveTake implements core.SvcTake. Duplicate and late requests have no effect (see
// fsm/sealed.go).
func (mvs *Moves) serveTake(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r takeRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := mvs.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	// The migration that the ticket names must still be running. The ticket for a transfer of empty
	// slots names none (noMove).
	if move := fsm.MoveOf(r.Ticket); move != noMove {
		var mv *slots.Move // This node may learn of the migration later than the sender.
		hears, cancel := context.WithTimeout(ctx, core.RedirectWait)
		core.PollFast(hears, func() bool { mv = mvs.n.Map().MoveOf(move); return mv != nil })
		if cancel(); mv == nil || mv.Ended != 0 {
			return nil, errMoveEnded
		}
	}
	// The shard may have just given up the same slots, so first bring the slots that it serves into
	// line with the map.
	if err := mvs.settleSlots(ctx, g, r.Group); err != nil {
		return nil, err
	}
	set := setOf(r.Slots)
	if err := mvs.takeLibraries(g, r.Libraries, r.Restored); err != nil {
		return nil, err
	}
	err = proposeAll(g, fsm.Take(r.Ticket, &set))
	mvs.imports.Add(1)
	mvs.n.Pace.Stir()
	if err != nil {
		return nil, err
	}
	for left := -1; ctx.Err() == nil; { // Delete the keys of an aborted attempt.
		before := left
		if g.View(func(m *fsm.Machine) { left = m.Transfer.KeysIn(&set) }); left == 0 || left == before {
			// If nothing was deleted, this request is late and new keys are arriving.
			return nil, nil
		}
		if err := proposeAll(g, []fsm.Op{fsm.Clear(r.Ticket, knob.PurgeKeys.Of(purgeAtOnce))}); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// takeLibraries copies the source's function libraries to a shard that needs them. In plain mode,
// all shards have the same libraries, so one that serves slots already has them. In cluster mode,
// clients load them on each primary, so only a shard without any libraries receives them.
//
// In either mode, a shard without slots also receives them if an atomic restore has replaced the
// source's data (restored), because a restore omits such shards.
func (mvs *Moves) takeLibraries(g *store.Group, codes []string, restored bool) error {
	var steps []fsm.Op
	g.View(func(m *fsm.Machine) {
		owned, _ := m.Owned()
		have := m.Transfer.Libraries()
		same := slices.Equal(have, codes) || owned == nil || *owned != (fsm.SlotSet{}) && !mvs.n.ClusterMode() || mvs.n.ClusterMode() && len(have) > 0
		if !same || restored && owned != nil && *owned == (fsm.SlotSet{}) {
			steps = fsm.RegionOf(m).TakeLibraries(codes)
		}
	})
	if steps == nil {
		return nil
	}
	return proposeAll(g, steps)
}

// proposeAll proposes operations, and fails if any of them replies with an error.
func proposeAll(g *store.Group, ops []fsm.Op) error {
	w := resp.Writer{Proto: 2}
	if err := g.Propose(&fsm.Unit{Ops: ops, Reply: &w}); err != nil {
		return err
	}
	if w.Errors > 0 {
		return fmt.Errorf("refused: %.200q", w.Buf)
	}
	return nil
}

// appendIntoHead appends the header of a core.SvcInto request: the target shard (4 bytes), the
// source's time (8 bytes, filled in later), the chunk number (8 bytes), the ticket's length (1
// byte) and the ticket. The keys follow.
func appendIntoHead(dst []byte, group uint32, ticket string, piece uint64) []byte {
	dst = binary.BigEndian.AppendUint32(dst, group)
	dst = binary.BigEndian.AppendUint64(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, piece)
	return append(append(dst, byte(len(ticket))), ticket...)
}

const (
	intoTime   = 4  // Offset of the time.
	intoPiece  = 12 // Offset of the chunk number.
	intoTicket = 21 // Offset of the ticket, which follows its length.
)

// serveInto implements core.SvcInto. It first advances the target's time to that of the source, so
// that keys that have expired there do not reappear here.
func (mvs *Moves) serveInto(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) < intoTicket || len(req) < intoTicket+int(req[intoTicket-1]) {
		return nil, fsm.ErrOutgoing
	}
	g, err := mvs.leaders.LedGroup(binary.BigEndian.Uint32(req))
	if err != nil {
		return nil, err
	}
	keys := intoTicket + int(req[intoTicket-1])
	return nil, fsm.WithChunk(string(req[intoTicket:keys]), binary.BigEndian.Uint64(req[intoPiece:]), req[keys:], func(op fsm.Op) error {
		g.SeenUntil(int64(binary.BigEndian.Uint64(req[intoTime:])))
		return proposeAll(g, []fsm.Op{op})
	})
}

// serveOwn implements core.SvcOwn. The shard may take ownership before this node has the new map,
// and commands wait for both. A stale request has no effect, because the shard has seen a later
// epoch.
func (mvs *Moves) serveOwn(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r ownRequest
	if err := json.Unmarshal(req, &r); err != nil || len(r.Slots) == 0 {
		return nil, errors.Join(errors.New("no slots"), err)
	}
	g, err := mvs.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	set := setOf(r.Slots)
	if err := g.Propose(&fsm.Unit{Ops: fsm.Gain(&set, r.Epoch)}); err != nil {
		return nil, err
	}
	if !mvs.knows(ctx, r.Epoch) {
		return nil, ctx.Err()
	}
	return nil, mvs.settleSlots(ctx, g, r.Group) // A later epoch may have added more slots.
}

// serveGive implements core.SvcGive. It gives up those of the slots that need no migration, and
// replies with the others, which stay because they have keys. Slots that are being unassigned may
// keep their keys, unless Empty is set.
func (mvs *Moves) serveGive(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r GiveRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := mvs.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	// The sender may have a stale map, and other nodes may have sent the same request.
	m, set := mvs.n.Map(), setOf(r.Slots)
	var keyed fsm.SlotSet
	if r.To != 0 || r.Empty {
		g.View(func(mm *fsm.Machine) {
			for slot := range uint16(len(m.Slots)) {
				if set.Has(slot) && needsMove(mm, slot, r.To) {
					keyed.Add(slot, slot)
				}
			}
		})
	}
	left := slots.RangesWhere(func(slot int) bool { return keyed.Has(uint16(slot)) && m.Slots[slot] == r.Group })
	if r.Empty && left != nil {
		return nil, errHasKeys
	}
	its := slots.RangesWhere(func(slot int) bool {
		return set.Has(uint16(slot)) && !keyed.Has(uint16(slot)) && m.Slots[slot] == r.Group
	})
	if its != nil {
		s := &migrationStep{of: mvs, g: g, from: r.Group, to: r.To, set: setOf(its), ranges: its, empty: r.Empty || r.To != 0}
		if err := s.run(ctx); err != nil {
			return nil, err
		}
	}
	return json.Marshal(left)
}

func setOf(ranges []slots.Range) (set fsm.SlotSet) {
	for _, r := range ranges {
		if 0 <= r.First && r.First <= r.Last && r.Last < len(slots.Map{}.Slots) {
			set.Add(uint16(r.First), uint16(r.Last))
		}
	}
	return set
}

// AddLeaderServices adds the requests that this part answers as the leader of a shard.
func (mvs *Moves) AddLeaderServices() {
	mvs.leaders.AddService(core.SvcTake, mvs.serveTake)
	mvs.leaders.AddService(core.SvcInto, mvs.serveInto)
	mvs.leaders.AddService(core.SvcOwn, mvs.serveOwn)
	mvs.leaders.AddService(core.SvcGive, mvs.serveGive)
	mvs.leaders.AddService(core.SvcMoving, mvs.serveMoving)
}
