package forward

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Shards presents all shards of a server in plain (non-cluster) mode to sessions as one
// transport.Group. It routes each operation by its keys and joins the replies in order. An
// operation that a shard "skips" has not run, and is routed again.
//
// To keep the order of a client's commands, its pipeline is split into segments: runs of
// consecutive operations, each of which starts when the previous one is complete (segments.go).
// Within a segment, the shards run their portions in parallel.
type Shards struct {
	fw        *Forwarder
	watches   watchParts
	patterns  keyPatterns
	sequences keySequences
}

func newShards(fw *Forwarder) *Shards { return &Shards{fw: fw} }

// Across runs a batch that consists of one cross-shard operation.
type Across interface {
	Do(u *fsm.Unit) error
}

// Sessions returns the Shards for sessions in plain mode with several nodes, and otherwise nil.
func (fw *Forwarder) Sessions() *Shards {
	if fw.n.Several() && !fw.opt.Cluster {
		return fw.shards
	}
	return nil
}

// CrossGroups returns the Shards for cross-shard commands in cluster mode.
func (fw *Forwarder) CrossGroups() *Shards { return fw.shards }

// Do implements transport.Group.
func (s *Shards) Do(u *fsm.Unit) error {
	return s.run(u, (*Group).Do)
}

// DoStale implements transport.Group. A shard is read at its primary until a local replica has its
// data.
func (s *Shards) DoStale(u *fsm.Unit) error {
	return s.run(u, func(f *Group, u *fsm.Unit) error {
		if g := f.replica(); g == nil || !g.Startup.Synced() {
			return f.Do(u)
		}
		return f.DoStale(u)
	})
}

// run runs the first segment of a batch, and calls do to run operations at one shard. The caller
// must submit the operations that it has not reached.
func (s *Shards) run(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	if s.fw.n.Map().Cluster == "" && s.awaitFirstMap(u) != nil {
		return store.ErrLoading
	}
	// The reply to a command for all shards, such as DBSIZE, is built from those of the shards, so
	// they are needed even if the client discards its replies.
	if unread := u.Reply; unread.Discard {
		u.Reply = unread.Derive()
		defer func() { u.Reply = unread }()
	}
	return s.runSegment(u, do)
}

// once runs a batch of one operation. The operation's Result indicates whether it needs a retry.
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

// onceAt makes one attempt to run a segment. shards holds the groupNumber of each operation.
//
// An operation that needs several shards is a segment of its own. It goes to all shards if it
// concerns all keys, and is split by shard if it consists of independent parts, as TS.MADD does
// (isDivisible). Otherwise it runs as a cross-shard transaction.
func (s *Shards) onceAt(u *fsm.Unit, shards []uint32, do func(*Group, *fsm.Unit) error) error {
	// ONCE stores a command's effect and reply in one log entry, so it cannot wrap a command for
	// all shards.
	if s.refuseWrapped(u, shards[0]) {
		return nil
	}
	switch {
	// If the operation already holds the lock on all keys (Held), runLocked has supplied what it
	// needs from all shards, and it is routed like any other.
	case isBroadcast(&u.Ops[0]) && u.Held == 0:
		return s.broadcast(u)
	case shards[0] != several:
		return s.divide(u, shards, u.Writes(), do)
	case !s.fw.opt.Cluster && isDivisible(&u.Ops[0]):
		return s.runDivided(u, do)
	case s.watchLost(u):
		return nil
	case s.fw.opt.Across == nil:
		return store.ErrClosed
	}
	defer s.fw.AwaitDelivery() // A cross-shard read runs on this node, and may cause events.
	return s.fw.opt.Across.Do(u)
}

// Results of groupNumber that are not shard IDs.
const (
	anywhere uint32 = 0 // The operation has no keys.
	several         = ^uint32(0)
)

// groupNumber returns the shard of op's keys and watched keys, or anywhere or several. It also
// calls Locate on op.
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

// watchLost aborts a transaction with a null reply, and returns true, if its watch is broken or
// cannot be checked. A watch also breaks when a slot migrates, which can make a single-shard
// transaction appear to be cross-shard.
func (s *Shards) watchLost(u *fsm.Unit) bool {
	w := u.Ops[0].Watch
	if w == nil {
		return false
	}
	e := &allGroups{s: s, u: u}
	if holds, err := e.watchIntact(w); err == nil && holds {
		return false
	}
	u.Reply.NullArray()
	return true
}

// portion holds the operations of a segment that go to one shard.
type portion struct {
	f       *Group
	indexes []int // In the segment.
}

// divide splits a segment by shard, runs the parts, and joins their answers. It returns an error only
// if all parts have failed. writes indicates that the segment contains a write.
func (s *Shards) divide(u *fsm.Unit, shards []uint32, writes bool, do func(*Group, *fsm.Unit) error) error {
	portions := s.portions(shards)
	if len(portions) == 1 {
		return s.whole(u, portions[0].f, do)
	}
	parts, errs := make([]*fsm.Unit, len(portions)), make([]error, len(portions))
	for i, p := range portions {
		parts[i] = u.Split(p.indexes)
		// Room and Measure limit the size of the replies. A shard then stops early, or only counts
		// the bytes that do not fit, and the reads run again.
		if parts[i].Reply = portionReply(u.Reply); !writes { // Only reads can be discarded and repeated.
			parts[i].Room, parts[i].Measure = u.Room, u.Measure
		}
	}
	run := func(i int) { errs[i] = s.whole(parts[i], portions[i].f, do) }
	if u.Tracked() { // A session records its reads on one goroutine.
		for i := range parts {
			run(i)
		}
	} else {
		shardrpc.Each(len(parts), run)
	}
	if !slices.Contains(errs, nil) {
		return errs[max(slices.Index(errs, store.ErrUncertain), 0)]
	}
	for i, part := range parts {
		if errs[i] != nil {
			part.Rewind(fsm.ReplyMark{})
			part.Fail(part.Ops, s.fw.opt.Refusal(errs[i]))
		} else {
			// Another part may make these reads run again. They must not count their hits or send
			// their events twice.
			part.MarkReported()
		}
	}
	u.Join(parts)
	return nil
}

// whole runs an entire batch at one shard.
func (s *Shards) whole(u *fsm.Unit, f *Group, do func(*Group, *fsm.Unit) error) error {
	for i := range u.Ops {
		if watch := u.Ops[i].Watch; watch != nil {
			u.Ops[i].Watch = s.watches.part(watch, f.id)
			defer func() { u.Ops[i].Watch = watch }()
		}
	}
	err := runOrSkip(f, u, do)
	u.Index = positionOf(f.id, u.Index)
	return err
}

// runOrSkip runs a batch at one shard. If the shard has been removed, it marks the operations as
// skipped, so that they are routed again.
func runOrSkip(f *Group, u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	err := do(f, u)
	if !errors.Is(err, errGone) {
		return err
	}
	fsm.Skip(u.Ops, u.Reply)
	return nil
}

// portions groups operations by shard. An operation without keys joins the preceding one.
func (s *Shards) portions(shards []uint32) (all []portion) {
	last := slots.FirstGroup
	if i := slices.IndexFunc(shards, func(at uint32) bool { return at != anywhere }); i >= 0 {
		last = shards[i]
	}
	for i, at := range shards {
		if at == anywhere {
			at = last
		}
		last = at
		n := slices.IndexFunc(all, func(p portion) bool { return p.f.id == at })
		if n < 0 {
			n, all = len(all), append(all, portion{f: s.fw.Of(at)})
		}
		all[n].indexes = append(all[n].indexes, i)
	}
	return all
}

// awaitFirstMap waits until a node that has just started knows its shards, which it does once its
// slot map has a cluster ID. Otherwise a command for all keys would miss some.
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

// awaitMap waits briefly for a newer slot map than m.
func (s *Shards) awaitMap(m *slots.Map) {
	for range mapPolls {
		if s.fw.n.Map() != m {
			return
		}
		if !retry.SleepOrStop(context.Background(), s.fw.n.Stopping(), retryAfter) {
			return
		}
	}
}

// mapPolls is how many times awaitMap checks.
const mapPolls = 5

// positionBits is the width of the log index in a position (fsm.Unit.Index). The higher bits hold
// the shard ID.
const positionBits = 44

// positionOf returns a position, which identifies a log entry across shards. For the first shard,
// it equals the index.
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
