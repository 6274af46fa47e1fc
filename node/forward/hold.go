package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// This file takes the lock on all keys (store/all_keys_lock.go) in every shard, which the code calls a hold.
// The client's node locks the first shard before the others, so that two operations cannot deadlock. It
// then checks that each slot is served by exactly one of them.

const (
	// SvcHold closes the group for others: number of the hold (8 bytes) -> what fsm.ParseServed reads; nothing if commands take long.
	SvcHold byte = iota + 135
	// SvcHeldUnit runs a unit of a hold: its number (8 bytes), what SvcUnit gets -> answer.
	SvcHeldUnit
	// SvcLetGo ends a hold: its number (8 bytes) -> one byte if the first shard should leave a gap. The
	// number wantGap asks for that gap.
	SvcLetGo
)

const (
	holdLasts  = 20 * time.Second
	holdTurn   = 2 * time.Second        // others may hold the group before, and slots change their group
	holdAgain  = 200 * time.Millisecond // between two attempts
	holdWithin = time.Minute            // and in all, as a script may run for long: who has asked hears of that before
)

// serveHold implements SvcHold.
func (f *Group) serveHold(ctx context.Context, from string, req []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil || len(req) != 8 {
		return nil, errors.Join(err, fsm.ErrForward)
	}
	number := binary.BigEndian.Uint64(req)
	ctx, cancel := context.WithTimeout(ctx, holdTurn)
	defer cancel()
	err = g.LockAllKeys(ctx, store.AllKeysLock{Holder: number, Node: from, Lifetime: holdLasts})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil { // nobody waits for it any more
		f.letGo(number)
		return nil, ctx.Err()
	}
	w := fsm.Unit{Ops: []fsm.Op{fsm.ServedSlots()}, Reply: newReply(3), Held: number}
	if err := g.Do(&w); err != nil {
		f.letGo(number)
		return nil, err
	}
	return bulk(w.Reply.Buf), nil
}

// wantGap is not the number of any hold, because those are odd.
const wantGap = 2

// letGo ends a hold, if it is the one that there is, and returns the reply of SvcLetGo.
func (f *Group) letGo(number uint64) []byte {
	switch g := f.replica(); {
	case g == nil:
	case number == wantGap:
		g.LeaveGap()
	default:
		if g.UnlockAllKeys(number); g.TakeRejected() {
			return []byte{1}
		}
	}
	return nil
}

// endHold ends the hold that a node has asked for; "": any.
func (f *Group) endHold(node string) {
	if g := f.replica(); g != nil {
		g.UnlockAllKeysOf(node)
	}
}

// serveLetGo implements SvcLetGo.
func (f *Group) serveLetGo(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	return f.letGo(binary.BigEndian.Uint64(req)), nil
}

// serveHeldUnit implements SvcHeldUnit.
func (f *Group) serveHeldUnit(ctx context.Context, from string, req []byte) ([]byte, error) {
	if len(req) < 8 {
		return nil, fsm.ErrForward
	}
	return f.runUnit(ctx, from, req[8:], binary.BigEndian.Uint64(req))
}

// askHold has the group's leader, which may be this node, hold it, and returns who that is.
func (f *Group) askHold(ctx context.Context, number uint64) (at *slots.Node, served fsm.SlotSet, err error) {
	req := binary.BigEndian.AppendUint64(nil, number)
	var b []byte
	if f.Here() != nil {
		b, err = f.serveHold(ctx, f.fw.n.ID(), req)
	} else if at = f.Leader(); at != nil {
		b, err = f.call(ctx, at, SvcHold, req)
	} else {
		err = store.ErrNotLeader
	}
	if err == nil && len(b) == 0 {
		err = errHoldBusy
	}
	if err == nil {
		served, _, err = fsm.ParseServed(b)
	}
	return at, served, err
}

// doHeld runs a unit that belongs to a hold, and doesn't try again.
func (f *Group) doHeld(u *fsm.Unit) error {
	return f.atPrimary(func(g *store.Group) error {
		f.breakWatches(u)
		return g.Do(u)
	}, func(to *slots.Node) error { return f.forward(to, u) })
}

// hold is all groups of the server held for one command.
type hold struct {
	number uint64
	groups []*Group
	at     []*slots.Node // who holds them; nil: this node
	owners [hashslot.Count]uint32

	firstSlots []uint16 // of each group that serves any
}

// hold holds all groups back, and waits for that while they have no leader or run something long.
func (s *Shards) hold(budget *retry.Budget) (*hold, error) {
	ctx, cancel := context.WithTimeout(context.Background(), holdWithin)
	defer cancel()
	var held *hold
	tried := s.fw.n.Map()
	// The pause lets the commands run that an attempt has held back.
	loop := dispatch.Loop{Budget: budget, Pause: dispatch.Every(holdAgain), Stop: s.fw.n.Stopping()}
	err := loop.Run(func() dispatch.Verdict {
		// An unavailable shard must not stop the others, so all have to answer before any is locked.
		probe := &allGroups{s: s, u: &fsm.Unit{Reply: newReply(3), Budget: budget}}
		if _, err := probe.each(s.fw.groups(), fsm.ServedSlots()); errors.Is(err, store.ErrLoading) {
			return dispatch.Final(store.ErrLoading)
		} else if err != nil && !errors.Is(err, errGone) {
			return dispatch.Failed(store.ErrNoQuorum)
		}
		h := &hold{number: rand.Uint64() | 1, groups: s.fw.groups()}
		h.at = make([]*slots.Node, len(h.groups))
		err := h.take(ctx)
		if err == nil {
			held = h
			return dispatch.Final(nil)
		}
		before := tried
		tried = s.fw.n.Map()
		switch h.letGo(); {
		case ctx.Err() != nil:
			return dispatch.Final(store.ErrOverloaded)
		case errors.Is(err, errHoldBusy), tried.Slots != before.Slots: // A migration that advances is no outage.
			return dispatch.Blocked()
		}
		return dispatch.Failed(store.ErrNoQuorum)
	})
	return held, err
}

var (
	errHoldBusy = errors.New("the commands of a shard are taking too long")
	errPartly   = errors.New("slots are moving between shards")
)

// take asks the groups, and makes sure that each slot is served by one of them.
func (h *hold) take(ctx context.Context) error {
	if h.groups[0].fw.n.Map().Swaps() { // its node is gone: another one carries it out
		return errPartly
	}
	ctx, cancel := context.WithTimeout(ctx, retryLimit)
	defer cancel()
	served, errs := make([]fsm.SlotSet, len(h.groups)), make([]error, len(h.groups))
	ask := func(i int) { h.at[i], served[i], errs[i] = h.groups[i].askHold(ctx, h.number) }
	if ask(0); errs[0] != nil {
		return errs[0]
	}
	shardrpc.Each(len(h.groups)-1, func(i int) { ask(1 + i) })
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var covered shardrpc.Coverage
	for i := range served {
		covered.Add(&served[i])
		if slot, err := first(&served[i]); err == nil {
			h.firstSlots = append(h.firstSlots, slot)
		} else if i > 0 {
			return err
		}
		served[i].Ranges(func(first, last uint16) {
			for slot := int(first); slot <= int(last); slot++ {
				h.owners[slot] = h.groups[i].id
			}
		})
	}
	if !covered.Exact() {
		return errPartly
	}
	return nil
}

// letGo ends the hold. Nobody waits for that: what isn't reached has ended it, or will.
func (h *hold) letGo() {
	for i := range slices.Backward(h.groups) {
		h.sendLetGo(i, h.number, func(rejected []byte, _ error) {
			if len(rejected) > 0 {
				h.sendLetGo(0, wantGap, func([]byte, error) {})
			}
		})
	}
}

func (h *hold) sendLetGo(i int, number uint64, done func([]byte, error)) {
	if f, to := h.groups[i], h.at[i]; to != nil {
		f.send(to, SvcLetGo, binary.BigEndian.AppendUint64(nil, number), time.Second, done)
	} else {
		done(f.letGo(number), nil)
	}
}

// groupOf returns the group that serves a slot.
func (h *hold) groupOf(slot int) *Group {
	i := 0
	for i < len(h.groups)-1 && h.groups[i].id != h.owners[slot] {
		i++
	}
	return h.groups[i]
}
