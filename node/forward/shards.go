package forward

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Shards are all groups of a server in plain mode as its sessions use them (transport.Group): one, or several among which the keys
// are divided. Clients see no difference.
//
// The commands of a pipeline that are for several groups run there beside each other, as what they cost is waiting: one after the other a
// pipeline of a hundred commands would take a hundred times as long as at one group. Each group runs its own in their order, and the replies
// have the order of the pipeline. Who needs an order between keys waits for a reply, or uses a transaction.
type Shards struct {
	fw       *Forwarder
	watches  watchParts
	patterns keyPatterns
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
	if s.fw.n.Map().Cluster == "" && !s.awaitFirstMap() {
		return store.ErrLoading
	}
	if unread := u.Reply; unread.Discard { // by its replies we know steps whose slots have moved, and that haven't run
		u.Reply = &resp.Writer{Proto: unread.Proto, TLS: unread.TLS}
		defer func() { u.Reply = unread }()
	}
	mark, failed := len(u.Reply.Buf), u.Reply.Errors
	if m := s.fw.n.Map(); m.Sharded() {
		s.bringToTx(u)
		s.patterns.foresee(m, u)
	}
	err := s.once(u, do)
	if err == nil && u.Reply.Errors > failed && u.Missing == 0 {
		s.follow(u, mark, do)
	}
	return err
}

// once is run, and leaves steps whose slots have moved with the error that says so.
func (s *Shards) once(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	m := s.fw.n.Map()
	if !m.Sharded() {
		return do(s.fw.first, u)
	}
	writes := u.Writes()
	if writes {
		if _, err := s.fw.announce(u); err != nil {
			return err
		}
	}
	places := make([]uint32, 0, 16)
	for i := range u.Ops {
		at := s.groupNumber(m, &u.Ops[i])
		if at == several || isBroadcast(&u.Ops[i]) {
			break
		}
		places = append(places, at)
	}
	switch {
	case len(places) > 0:
	case isBroadcast(&u.Ops[0]):
		s.broadcast(u)
		return nil
	case s.watchLost(u):
		return nil
	default:
		return s.runAcross(u)
	}
	return s.divide(u, places, writes, do)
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
	if len(u.Ops) > 1 {
		u.Ran = 1
	}
	return true
}

// runAcross runs the first step, whose keys lie in several groups.
func (s *Shards) runAcross(u *fsm.Unit) error {
	if s.fw.opt.Across == nil {
		return store.ErrClosed
	}
	if len(u.Ops) == 1 {
		return s.fw.opt.Across.Do(u)
	}
	one := *u
	one.Ops, one.Waiter = u.Ops[:1:1], nil
	if err := s.fw.opt.Across.Do(&one); err != nil {
		return err
	}
	u.Ran, u.Missing, u.Index = 1, one.Missing, one.Index
	return nil
}

// portion is the steps of a unit that are for one group.
type portion struct {
	f       *Group
	unit    fsm.Unit
	steps   []int // of the whole
	flushed bool
	err     error
}

// divide runs the first steps, whose groups places has, at these groups.
func (s *Shards) divide(u *fsm.Unit, places []uint32, writes bool, do func(*Group, *fsm.Unit) error) error {
	portions := s.portions(u, places)
	if len(portions) == 1 && len(places) == len(u.Ops) {
		return s.whole(u, portions[0].f, do)
	}
	var wait sync.WaitGroup
	for i, p := range portions {
		p.unit.Client, p.unit.Seed, p.unit.ReadOnly, p.unit.Flushed = u.Client, u.Seed, u.ReadOnly, &p.flushed
		p.unit.Abandoned = u.Abandoned
		p.unit.Reply = &resp.Writer{Proto: u.Reply.Proto, TLS: u.Reply.TLS}
		if !writes { // else what has run can't be dropped
			p.unit.Room, p.unit.Measure = u.Room, u.Measure
		}
		if p.steps[len(p.steps)-1] == len(u.Ops)-1 {
			p.unit.Waiter = u.Waiter
		}
		if i == len(portions)-1 || u.Tracked() { // a session notes what it reads on one goroutine
			s.runPortion(p, do)
			continue
		}
		wait.Go(func() { s.runPortion(p, do) }) // Waited for below.
	}
	wait.Wait()
	return s.join(u, portions, len(places))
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
	p.err = reach(p.f, &p.unit, do)
}

// reach runs a unit at one group. If the server does without that by now, the replies are those of a group that has given the keys away.
func reach(f *Group, u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	err := do(f, u)
	if !errors.Is(err, errGone) {
		return err
	}
	for range u.Ops {
		u.Reply.Error(fsm.Strayed)
	}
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
		all[n].unit.Ops = append(all[n].unit.Ops, u.Ops[i])
	}
	return all
}

// join puts the replies of portions together, for the first of so many steps.
func (s *Shards) join(u *fsm.Unit, portions []*portion, steps int) error {
	failed := 0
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
			w := resp.Writer{Proto: u.Reply.Proto}
			w.Error(s.fw.opt.Refusal(p.err))
			for _, step := range p.steps {
				replies[step] = w.Buf
			}
			continue
		}
		rest := p.unit.Reply.Buf
		u.Missing += p.unit.Missing
		for i, step := range p.steps {
			u.Ops[step] = p.unit.Ops[i]
			if p.unit.Ran > 0 && i >= p.unit.Ran {
				ran = min(ran, step)
				continue
			}
			n := resp.Len(rest) // 0 for a command that waits
			replies[step], rest = rest[:n:n], rest[n:]
		}
		if p.unit.Index > 0 {
			u.Index = positionOf(p.f.id, p.unit.Index)
		}
		if p.flushed && u.Flushed != nil {
			*u.Flushed = true
		}
	}
	for _, r := range replies[:ran] {
		if len(r) > 0 && r[0] == '-' {
			u.Reply.Errors++
		}
		u.Reply.Raw(r)
	}
	if u.Ran = ran; ran == len(u.Ops) {
		u.Ran = 0
	}
	return nil
}

// follow runs the steps again that have met slots on their way to another group, or a script that needs more than their group has. Their
// replies are behind mark.
func (s *Shards) follow(u *fsm.Unit, mark int, do func(*Group, *fsm.Unit) error) {
	found := false
	for r := u.Reply.Buf[mark:]; len(r) > 0 && !found; {
		n := resp.Len(r)
		if n == 0 {
			return
		}
		found, r = runsAgain(r[:n]), r[n:]
	}
	if !found {
		return
	}
	rest := slices.Clone(u.Reply.Buf[mark:])
	u.Reply.Buf = u.Reply.Buf[:mark]
	for i := 0; len(rest) > 0; i++ {
		n := resp.Len(rest)
		if n == 0 { // no reply of ours is like that
			u.Reply.Raw(rest)
			return
		}
		switch reply := rest[:n]; {
		case i >= len(u.Ops) || !runsAgain(reply):
			u.Reply.Raw(reply)
		case fsm.HasStrayed(reply):
			u.Reply.Errors--
			s.again(u, i, do)
		default:
			u.Reply.Errors--
			s.scriptAgain(u, i, reply)
		}
		rest = rest[n:]
	}
}

func runsAgain(reply []byte) bool {
	if reply[0] != '-' {
		return false
	}
	return wantsKeys(reply) || fsm.HasStrayed(reply) || fsm.HasNoScript(reply) || fsm.NeedsHold(reply)
}

// again runs one step of a unit until its slots have arrived somewhere.
func (s *Shards) again(u *fsm.Unit, i int, do func(*Group, *fsm.Unit) error) {
	one := fsm.Unit{Ops: u.Ops[i : i+1 : i+1], Client: u.Client, ReadOnly: u.ReadOnly, Flushed: u.Flushed, Abandoned: u.Abandoned}
	waiter := u.Waiter
	if i < len(u.Ops)-1 {
		waiter = nil
	}
	for deadline := time.Now().Add(retryLimit); ; {
		s.awaitMap()
		if one.Waiter = nil; waiter != nil {
			one.Waiter = waiter.Again()
		}
		one.Reply = &resp.Writer{Proto: u.Reply.Proto, TLS: u.Reply.TLS}
		if err := s.once(&one, do); err != nil {
			one.Reply.Error(s.fw.opt.Refusal(err))
		}
		if !fsm.HasStrayed(one.Reply.Buf) || time.Now().After(deadline) {
			break
		}
	}
	if waiter != nil {
		u.Waiter = one.Waiter
	}
	if r := one.Reply.Buf; len(r) > 0 && runsAgain(r) && !fsm.HasStrayed(r) {
		s.scriptAgain(u, i, r)
		return
	}
	u.Reply.Errors += one.Reply.Errors
	u.Reply.Raw(one.Reply.Buf)
	if one.Index > 0 {
		u.Index = one.Index
	}
}

// awaitFirstMap waits until this node, which has just started, knows which groups there are, and reports whether it does: a command about
// all keys would find fewer.
func (s *Shards) awaitFirstMap() bool {
	for deadline := time.Now().Add(retryLimit); s.fw.n.Map().Cluster == ""; {
		select {
		case <-s.fw.n.Stopping():
			return false
		case <-time.After(retryAfter):
		}
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// awaitMap waits a moment for the next map, which says where the slots are. It may have come already.
func (s *Shards) awaitMap() {
	m := s.fw.n.Map()
	for range nextMap {
		if s.fw.n.Map() != m {
			return
		}
		select {
		case <-s.fw.n.Stopping():
			return
		case <-time.After(retryAfter):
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

// Acked implements transport.Group.
func (s *Shards) Acked(index uint64) int {
	group := uint32(index >> positionBits)
	if group == 0 {
		group = First
	}
	return s.fw.Of(group).Acked(index & (1<<positionBits - 1))
}
