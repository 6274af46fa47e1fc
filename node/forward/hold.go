package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A command that changes all keys, such as FLUSHALL, has to meet each slot once, and other clients shall see all of what it does or nothing.
// So the groups hold back everybody else's commands while it runs, and give no slots away. What they hold back waits a few
// milliseconds, as it does when slots change their group.
//
// The node of the client's session asks for the holds, the first group's before the others, so that of two that ask one waits for the
// other. A hold ends with a request, with the connection to the node that has asked, after holdLasts, or with the leadership of its
// group; commands that belong to it are refused from then on. Then part of the work may be done: what can be repeated is, and SWAPDB has
// a record of its own (node/internal/migration/swapdb.go).
//
// An entry in the log of each group instead, by which it waits for the others, was turned down: a group would stand still for as long as
// another one has no majority.

const (
	// SvcHold closes the group for others: number of the hold (8 bytes) -> what fsm.ParseServed reads; nothing if commands take long.
	SvcHold byte = iota + 135
	// SvcHeldUnit runs a unit of a hold: its number (8 bytes), what SvcUnit gets -> answer.
	SvcHeldUnit
	// SvcLetGo ends a hold: its number (8 bytes) -> nothing.
	SvcLetGo
)

const (
	holdLasts  = 20 * time.Second
	holdTurn   = 2 * time.Second        // others may hold the group before, and slots change their group
	holdDrain  = 100 * time.Millisecond // for commands that came before; others wait meanwhile
	holdWithin = time.Minute            // and in all, as a script may run for long: who has asked hears of that before
)

// holding is the hold on a group that this node leads.
type holding struct {
	mu     sync.Mutex
	number uint64 // 0: none
	node   string // that has asked for it
	term   uint64
	end    *time.Timer
	open   func()
}

// serveHold implements SvcHold.
func (f *Group) serveHold(ctx context.Context, from string, req []byte) ([]byte, error) {
	g, err := f.leading()
	if err != nil || len(req) != 8 {
		return nil, errors.Join(err, fsm.ErrForward)
	}
	var all fsm.SlotSet
	all.Add(0, hashslot.Count-1)
	number, h := binary.BigEndian.Uint64(req), &f.holding
	ctx, cancel := context.WithTimeout(ctx, holdTurn)
	defer cancel()
	open, err := g.HoldFor(ctx, holdDrain, &all, number)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	h.number, h.node, h.term, h.open = number, from, g.Serving(), open
	h.end = time.AfterFunc(holdLasts, func() { f.letGo(number) })
	h.mu.Unlock()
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

// letGo ends a hold, if it is the one that there is.
func (f *Group) letGo(number uint64) {
	h := &f.holding
	h.mu.Lock()
	defer h.mu.Unlock()
	if number == 0 || h.number != number {
		return
	}
	h.end.Stop()
	h.open()
	h.number, h.node, h.open, h.end = 0, "", nil, nil
}

// endHold ends the hold that a node has asked for; "": any.
func (f *Group) endHold(node string) {
	f.holding.mu.Lock()
	number := f.holding.number
	if node != "" && f.holding.node != node {
		number = 0
	}
	f.holding.mu.Unlock()
	if number != 0 {
		f.letGo(number)
	}
}

// serveLetGo implements SvcLetGo.
func (f *Group) serveLetGo(_ context.Context, _ string, req []byte) ([]byte, error) {
	if len(req) != 8 {
		return nil, fsm.ErrForward
	}
	f.letGo(binary.BigEndian.Uint64(req))
	return nil, nil
}

// serveHeldUnit implements SvcHeldUnit.
func (f *Group) serveHeldUnit(ctx context.Context, from string, req []byte) ([]byte, error) {
	if len(req) < 8 {
		return nil, fsm.ErrForward
	}
	number := binary.BigEndian.Uint64(req)
	if !f.holds(number) {
		return answer{err: store.ErrNotLeader}.append(nil), nil
	}
	return f.runUnit(ctx, from, req[8:], number)
}

// holds reports whether a hold lasts, and this node has led the group since its beginning.
func (f *Group) holds(number uint64) bool {
	g := f.Here()
	f.holding.mu.Lock()
	defer f.holding.mu.Unlock()
	return g != nil && f.holding.number == number && number != 0 && f.holding.term == g.Serving()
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
		if !f.holds(u.Held) {
			return store.ErrNotLeader
		}
		return g.Do(u)
	}, func(to *slots.Node) error { return f.forward(to, u) })
}

// hold is all groups of the server held for one command.
type hold struct {
	number uint64
	groups []*Group
	at     []*slots.Node // who holds them; nil: this node
	owners [hashslot.Count]uint32
}

// hold holds all groups back, and waits for that while they have no leader or run something long.
func (s *Shards) hold(budget *retry.Budget) (*hold, error) {
	ctx, cancel := context.WithTimeout(context.Background(), holdWithin)
	defer cancel()
	var held *hold
	// The pause lets the commands run that an attempt has held back.
	loop := dispatch.Loop{Budget: budget, Pause: dispatch.Every(2 * holdDrain), Stop: s.fw.n.Stopping()}
	err := loop.Run(func() dispatch.Verdict {
		h := &hold{number: rand.Uint64() | 1, groups: s.fw.groups()}
		h.at = make([]*slots.Node, len(h.groups))
		err := h.take(ctx)
		if err == nil {
			held = h
			return dispatch.Final(nil)
		}
		switch h.letGo(); {
		case ctx.Err() != nil:
			return dispatch.Final(store.ErrOverloaded)
		case errors.Is(err, errHoldBusy):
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
	req := binary.BigEndian.AppendUint64(nil, h.number)
	for i, f := range h.groups {
		if to := h.at[i]; to != nil {
			f.send(to, SvcLetGo, req, time.Second, func([]byte, error) {})
		} else {
			f.letGo(h.number)
		}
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
