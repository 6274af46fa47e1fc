package migration

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What the leaders of groups ask of each other while slots change their group.

type takeRequest struct {
	Group     uint32        `json:"group"`
	Ticket    string        `json:"ticket"` // fsm.Ticket
	Slots     []slots.Range `json:"slots"`
	Libraries []string      `json:"libraries,omitempty"` // of functions, for a group without slots
}

type ownRequest struct {
	Group uint32        `json:"group"`
	Slots []slots.Range `json:"slots"` // that the map gives it, or will in a moment
	Epoch uint64        `json:"epoch"` // of that map
}

type GiveRequest struct {
	Group uint32        `json:"group"`
	To    uint32        `json:"to"` // 0: nobody
	Slots []slots.Range `json:"slots"`
	Empty bool          `json:"empty,omitempty"` // only if they have no keys
}

// serveTake implements svcTake. A request that comes twice, or late, changes nothing: see fsm/sealed.go.
func (mvs *Moves) serveTake(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r takeRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := mvs.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	if move := fsm.MoveOf(r.Ticket); move != noMove {
		var mv *slots.Move // this node may hear of it later than who has asked
		hears, cancel := context.WithTimeout(ctx, core.RedirectWait)
		core.PollFast(hears, func() bool { mv = mvs.n.Map().MoveOf(move); return mv != nil })
		if cancel(); mv == nil || mv.Ended != 0 {
			return nil, errMoveEnded
		}
	}
	if err := mvs.settleSlots(ctx, g, r.Group); err != nil { // it may have given the same slots away just before
		return nil, err
	}
	set := setOf(r.Slots)
	if err := mvs.takeLibraries(g, r.Libraries); err != nil {
		return nil, err
	}
	if err := proposeAll(g, fsm.Take(r.Ticket, &set)); err != nil {
		return nil, err
	}
	for left := -1; ctx.Err() == nil; { // of an attempt that was broken off
		before := left
		if g.View(func(m *fsm.Machine) { left = m.Transfer.KeysIn(&set) }); left == 0 || left == before || planted.On(planted.LeftKeysStay) {
			return nil, nil // or keys come already: this request is late
		}
		if err := proposeAll(g, []fsm.Op{fsm.Clear(r.Ticket, purgeAtOnce)}); err != nil {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// takeLibraries gives a group the function libraries of another one. In plain mode all groups have the same, so that one which serves
// slots has them already. In cluster mode clients load them at each master, and only a group without any gets them.
func (mvs *Moves) takeLibraries(g *store.Group, codes []string) error {
	var steps []fsm.Op
	g.View(func(m *fsm.Machine) {
		owned, _ := m.Owned()
		have := m.Transfer.Libraries()
		same := slices.Equal(have, codes) || owned == nil || *owned != (fsm.SlotSet{}) && !mvs.n.ClusterMode() || mvs.n.ClusterMode() && len(have) > 0
		if !same {
			steps = fsm.RegionOf(m).TakeLibraries(codes)
		}
	})
	if steps == nil {
		return nil
	}
	return proposeAll(g, steps)
}

// proposeAll runs steps and returns the first error that one replies.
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

// appendIntoHead appends what stands before the keys of svcInto.
func appendIntoHead(dst []byte, group uint32, ticket string, piece uint64) []byte {
	dst = binary.BigEndian.AppendUint32(dst, group)
	dst = binary.BigEndian.AppendUint64(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, piece)
	return append(append(dst, byte(len(ticket))), ticket...)
}

const (
	intoTime   = 4  // where the time stands
	intoPiece  = 12 // and the number of the piece
	intoTicket = 21 // and the ticket, behind its length
)

// serveInto implements svcInto.
func (mvs *Moves) serveInto(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) < intoTicket || len(req) < intoTicket+int(req[intoTicket-1]) {
		return nil, fsm.ErrOutgoing
	}
	g, err := mvs.leaders.LedGroup(binary.BigEndian.Uint32(req))
	if err != nil {
		return nil, err
	}
	keys := intoTicket + int(req[intoTicket-1])
	ops, err := fsm.Incoming(req[keys:])
	if err != nil {
		return nil, err
	}
	g.SeenUntil(int64(binary.BigEndian.Uint64(req[intoTime:])))
	return nil, proposeAll(g, []fsm.Op{fsm.Into(string(req[intoTicket:keys]), binary.BigEndian.Uint64(req[intoPiece:]), ops)})
}

// serveOwn implements svcOwn. The group serves the slots before this node has the map that says so: commands for them wait for both.
// An old request changes nothing, as the group has seen a later epoch then.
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
	return nil, mvs.settleSlots(ctx, g, r.Group) // others may have come meanwhile, by a later epoch
}

// serveGive implements svcGive.
func (mvs *Moves) serveGive(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var r GiveRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	g, err := mvs.leaders.LedGroup(r.Group)
	if err != nil {
		return nil, err
	}
	// Who asks may have an older map, and others may have asked for the same.
	m, set := mvs.n.Map(), setOf(r.Slots)
	var keyed fsm.SlotSet
	if r.To != 0 || r.Empty {
		g.View(func(mm *fsm.Machine) {
			for slot := range uint16(len(m.Slots)) {
				if set.Has(slot) && mm.Keyspace().HeldInSlot(slot) > 0 {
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
