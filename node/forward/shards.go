package forward

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Shards are all groups of a server in plain mode as its sessions use them (transport.Group): one, or several among which the keys
// are divided. Clients see no difference.
//
// A pipeline is cut into segments that run one after the other: see segments.go.
type Shards struct {
	fw        *Forwarder
	watches   watchParts
	patterns  keyPatterns
	sequences keySequences
}

func newShards(fw *Forwarder) *Shards { return &Shards{fw: fw} }

// Across runs a unit of one step whose keys lie in several groups.
type Across interface {
	Do(u *fsm.Unit) error
}

// Sessions returns the server's groups for the sessions of plain mode on several nodes; nil in other modes.
func (fw *Forwarder) Sessions() *Shards {
	if fw.n.Several() && !fw.opt.Cluster {
		return fw.shards
	}
	return nil
}

// CrossGroups returns the groups of a cluster for commands whose keys lie in several of them.
func (fw *Forwarder) CrossGroups() *Shards { return fw.shards }

// Do implements transport.Group.
func (s *Shards) Do(u *fsm.Unit) error {
	return s.run(u, (*Group).Do)
}

// DoStale implements transport.Group. What this node has no replica of is read elsewhere.
func (s *Shards) DoStale(u *fsm.Unit) error {
	return s.run(u, func(f *Group, u *fsm.Unit) error {
		if f.replica() == nil {
			return f.Do(u)
		}
		return f.DoStale(u)
	})
}

// run has the steps of a unit run, or the first ones: Unit.Ran says how many.
func (s *Shards) run(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	if s.fw.n.Map().Cluster == "" && s.awaitFirstMap(u) != nil {
		return store.ErrLoading
	}
	if unread := u.Reply; unread.Discard { // Commands for all shards need the replies of their parts.
		u.Reply = unread.Derive()
		defer func() { u.Reply = unread }()
	}
	return s.runSegment(u, do)
}

// once runs a batch of one operation. Its result indicates whether it needs a retry.
func (s *Shards) once(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	m := s.fw.n.Map()
	if !m.Sharded() {
		return s.unsharded(u, do)
	}
	return s.onceAt(u, []uint32{s.groupNumber(m, &u.Ops[0])}, do)
}

// unsharded runs a batch at the only shard that this node knows. If there are others by now, that
// shard skips the batch, and the caller routes it again by a newer slot map.
func (s *Shards) unsharded(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	u.Unsharded = !s.fw.opt.Cluster
	defer func() { u.Unsharded = false }()
	for i := range u.Ops {
		if w := u.Ops[i].Watch; w != nil && s.watches.has(w) {
			w.Break() // The shards that watched those keys are gone.
		}
	}
	return do(s.fw.first, u)
}

// onceAt is once for a segment, whose steps are for the groups in places.
func (s *Shards) onceAt(u *fsm.Unit, places []uint32, do func(*Group, *fsm.Unit) error) error {
	if s.refuseWrapped(u, places[0]) {
		return nil
	}
	writes := u.Writes()
	if writes {
		if _, err := s.fw.announce(u); err != nil {
			return err
		}
	}
	switch {
	case isBroadcast(&u.Ops[0]) && u.Held == 0: // Otherwise, runLocked has prepared it.
		s.broadcast(u)
		return nil
	case places[0] != several:
		return s.divide(u, places, writes, do)
	case !s.fw.opt.Cluster && isDivisible(&u.Ops[0]):
		return s.runDivided(u, do)
	case s.watchLost(u):
		return nil
	case s.fw.opt.Across == nil:
		return store.ErrClosed
	}
	defer s.fw.AwaitDelivery() // a read over several groups runs at this node
	return s.fw.opt.Across.Do(u)
}

// What stands for the group of a step in its place.
const (
	anywhere uint32 = 0 // it has no keys
	several         = ^uint32(0)
)

// groupNumber returns the group of a step, and notes its slots in it.
func (s *Shards) groupNumber(m *slots.Map, op *fsm.Op) uint32 {
	Locate(op)
	at := anywhere
	add := func(group uint32) {
		switch {
		case group == 0 || group == at:
		case at == anywhere:
			at = group
		default:
			at = several
		}
	}
	if op.Slot >= 0 {
		add(m.Slots[op.Slot])
	}
	for _, slot := range op.Across {
		add(m.Slots[slot])
	}
	if op.Watch != nil {
		for _, group := range s.watchedIn(op.Watch) {
			add(group)
		}
	}
	return at
}

// watchLost replies null to a transaction if a key that it watches has changed, or the slot of one its group: then the keys may seem
// to lie in several groups.
func (s *Shards) watchLost(u *fsm.Unit) bool {
	w := u.Ops[0].Watch
	if w == nil {
		return false
	}
	e := &allGroups{s: s, u: u}
	if holds, err := e.watchHolds(w); err == nil && holds {
		return false
	}
	u.Reply.NullArray()
	return true
}

// portion is the steps of a unit that are for one group.
type portion struct {
	f     *Group
	unit  *fsm.Unit
	steps []int // of the whole
	err   error
}

// divide runs the steps of a segment at their groups, which places has.
func (s *Shards) divide(u *fsm.Unit, places []uint32, writes bool, do func(*Group, *fsm.Unit) error) error {
	portions := s.portions(u, places)
	if len(portions) == 1 {
		return s.whole(u, portions[0].f, do)
	}
	for _, p := range portions {
		p.unit = u.Part(make([]fsm.Op, len(p.steps))...)
		for j, step := range p.steps {
			p.unit.Ops[j] = u.Ops[step]
		}
		p.unit.Reply = portionReply(u.Reply)
		if !writes { // else what has run can't be dropped
			p.unit.Room, p.unit.Measure = u.Room, u.Measure
		}
		if p.steps[len(p.steps)-1] == len(u.Ops)-1 {
			p.unit.Waiter = u.Waiter
		}
	}
	if u.Tracked() { // A session records its reads on one goroutine.
		for _, p := range portions {
			s.runPortion(p, do)
		}
	} else {
		shardrpc.Each(len(portions), func(i int) { s.runPortion(portions[i], do) })
	}
	return s.join(u, portions, writes)
}

// whole runs a unit at one group.
func (s *Shards) whole(u *fsm.Unit, f *Group, do func(*Group, *fsm.Unit) error) error {
	watch := u.Ops[0].Watch
	if watch != nil {
		u.Ops[0].Watch = s.watches.part(watch, f.id)
		defer func() { u.Ops[0].Watch = watch }()
	}
	if err := reach(f, u, do); err != nil {
		return err
	}
	u.Index = positionOf(f.id, u.Index)
	return nil
}

func (s *Shards) runPortion(p *portion, do func(*Group, *fsm.Unit) error) {
	for i := range p.unit.Ops {
		if w := p.unit.Ops[i].Watch; w != nil {
			p.unit.Ops[i].Watch = s.watches.part(w, p.f.id)
		}
	}
	p.err = reach(p.f, p.unit, do)
}

// reach runs a unit at one group. If the server does without that by now, the replies are those of a group that has given the keys away.
func reach(f *Group, u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	err := do(f, u)
	if !errors.Is(err, errGone) {
		return err
	}
	fsm.Skip(u.Ops, u.Reply)
	return nil
}

// portions divides steps by their groups. Those without keys go with the step in front.
func (s *Shards) portions(u *fsm.Unit, places []uint32) (all []*portion) {
	last := slots.FirstGroup
	if i := slices.IndexFunc(places, func(at uint32) bool { return at != anywhere }); i >= 0 {
		last = places[i]
	}
	for i, at := range places {
		if at == anywhere {
			at = last
		}
		last = at
		n := slices.IndexFunc(all, func(p *portion) bool { return p.f.id == at })
		if n < 0 {
			n, all = len(all), append(all, &portion{f: s.fw.Of(at)})
		}
		all[n].steps = append(all[n].steps, i)
	}
	return all
}

// join puts the replies of portions together. writes says that some portion has written.
func (s *Shards) join(u *fsm.Unit, portions []*portion, writes bool) error {
	steps, failed := len(u.Ops), 0
	var first error
	for _, p := range portions {
		if p.err != nil {
			failed++
			if first == nil || p.err == store.ErrUncertain {
				first = p.err
			}
		}
	}
	if failed == len(portions) {
		return first
	}
	replies := make([][]byte, steps)
	ran := steps
	u.Missing = 0
	for _, p := range portions {
		if p.steps[len(p.steps)-1] == len(u.Ops)-1 {
			u.Waiter = p.unit.Waiter
		}
		if p.err != nil {
			p.unit.Rewind(fsm.ReplyMark{})
			p.unit.Fail(p.unit.Ops, s.fw.opt.Refusal(p.err))
		} else if !writes {
			p.unit.MarkReported() // Large replies of another portion make this one run again.
		}
		if p.unit.Ran > 0 && writes { // the segment cannot end here: later steps have run elsewhere
			fsm.Skip(p.unit.Ops[p.unit.Ran:], p.unit.Reply)
			p.unit.Ran = 0
		}
		rest := p.unit.Reply.Buf
		p.unit.Index = positionOf(p.f.id, p.unit.Index)
		u.Absorb(p.unit)
		u.Reply.Errors += p.unit.Reply.Errors
		for i, step := range p.steps {
			p.unit.Ops[i].Watch = u.Ops[step].Watch // A retry needs the whole watch.
			u.Ops[step] = p.unit.Ops[i]
			if p.unit.Ran > 0 && i >= p.unit.Ran {
				ran = min(ran, step)
				continue
			}
			n := resp.Len(rest) // 0 for a command that waits
			replies[step], rest = rest[:n:n], rest[n:]
		}
		if p.unit.Missing > 0 && !planted.On(planted.MeasuredReplySent) {
			u.Missing += len(rest) // An incomplete reply, which the next run needs memory for.
		}
	}
	for _, r := range replies[:ran] {
		u.Reply.Raw(r)
	}
	if u.Ran = ran; ran == len(u.Ops) {
		u.Ran = 0
	}
	return nil
}

// awaitFirstMap waits until a node that has just started knows its shards. Otherwise a command for all
// keys would miss some.
func (s *Shards) awaitFirstMap(u *fsm.Unit) error {
	loop := dispatch.Loop{Budget: u.Budget, Pause: dispatch.Every(retryAfter), Stop: s.fw.n.Stopping()}
	return loop.Run(func() dispatch.Verdict {
		if s.fw.n.Map().Cluster == "" {
			return dispatch.Failed(store.ErrLoading)
		}
		u.Budget.OrNew().Refill() // The first elections may follow.
		return dispatch.Final(nil)
	})
}

// awaitMap waits a moment for a later map than m, which says where the slots are.
func (s *Shards) awaitMap(m *slots.Map) {
	for range nextMap {
		if s.fw.n.Map() != m {
			return
		}
		if !retry.SleepOrStop(context.Background(), s.fw.n.Stopping(), retryAfter) {
			return
		}
	}
}

// nextMap is how often awaitMap looks.
const nextMap = 5

// positionBits are those of a position (fsm.Unit.Index) that are an index in a log. In front of them stands the group.
const positionBits = 44

// positionOf returns what names an entry among all groups. For the first group it is the index.
func positionOf(group uint32, index uint64) uint64 {
	if group == First || index == 0 {
		return index
	}
	return uint64(group)<<positionBits | index
}

// splitPosition is the inverse of positionOf.
func splitPosition(position uint64) (group uint32, index uint64) {
	return cmp.Or(uint32(position>>positionBits), First), position & (1<<positionBits - 1)
}

// Acked implements transport.Group.
func (s *Shards) Acked(position uint64) int {
	group, index := splitPosition(position)
	return s.fw.Of(group).Acked(index)
}
