package regions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/store"
)

// The leader of each group of a copy fetches for its slots. It compares vectors with each of the home's groups that has some of them, and then asks that one
// for piece after piece. Slots that pieces don't bring, because they are no longer kept, come whole in between. Whatever goes wrong or changes, on either side,
// it begins with comparing again.
//
// While there is no home that answers, it does the same with the other copies: they may have got more. Where several regions write, see fetch_merge.go.

// fetchTasks adds what this node does for the groups that it leads.
func (r *Regions) fetchTasks(s *state, wanted map[any]func(context.Context)) {
	if s == nil {
		return
	}
	type task struct {
		g                  *store.Group
		term, epoch, since uint64
		fetches            bool
	}
	for _, g := range r.opt.Server.Replicas() {
		if s.has() {
			g.View(func(m *fsm.Machine) { fsm.RegionOf(m).DoubtComplete(latestComplete()) })
		}
		switch t, at := (task{g: g, term: g.Serving(), epoch: s.epoch()}), g.Region.Now().At(); {
		case t.term == 0:
		case at < t.epoch:
			wanted[t] = func(ctx context.Context) {
				for b := backoff(lookSoon, time.Second); g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Stand(s.standing)}}) != nil && b.Sleep(ctx); {
				}
			}
		case at == t.epoch && s.has() && !s.Out && (s.Merges && !s.Restored && !r.Asleep() || !s.Merges && !s.Writes()):
			f := &fetcher{state: s, g: g, opt: r.opt, links: r.links, greeter: r.greeter, ends: &r.ends}
			g.View(func(m *fsm.Machine) { f.slots, t.since = fsm.RegionOf(m).Serves() })
			f.progress = &progress{g: g, view: s.standing.View, since: t.since, sources: 1}
			f.room = newRoom(g, s.standing.View, t.since, &r.dropped)
			if t.fetches = true; f.slots != (pieces.Slots{}) {
				wanted[t] = f.run
			}
		}
	}
}

// fetcher fetches for a group, as long as it has the same leader, slots and roster.
type fetcher struct {
	state   *state
	g       *store.Group
	slots   pieces.Slots
	opt     Options
	links   *links
	greeter *greeter
	ends    *logEnds

	progress *progress
	room     *room
}

// troubleAfter is how long fetching may fail before people hear of it: leaders change, and slots move.
const troubleAfter = 5 * time.Second

func (f *fetcher) run(ctx context.Context) {
	s := f.state
	var releasing sync.WaitGroup
	defer releasing.Wait()
	releasing.Go(func() { f.release(ctx) }) // Ends with ctx; waited for above.
	if s.Merges {
		f.progress.sources = len(s.Others())
		f.runAll(ctx)
		return
	}
	f.insist(ctx, 0, func() (err error) {
		if s.Ready {
			err = f.from(ctx, s.Member(s.Home), true)
		}
		if home := f.greeter.of(s.Home); !s.Ready || home.lost() {
			for _, m := range s.Others() {
				if a := f.greeter.of(m.ID); !a.lost() && (m.ID != s.Home || !s.Ready) {
					err = errors.Join(err, f.from(ctx, &m, false))
				}
			}
		}
		return err
	})
}

// insist fetches again and again, and has people hear if that keeps failing.
func (f *fetcher) insist(ctx context.Context, from stamp.Life, fetch func() error) {
	b := backoff(lookSoon, 2*time.Second)
	for failing := time.Now(); ctx.Err() == nil; b.Sleep(ctx) {
		began := time.Now()
		err := fetch()
		if errors.Is(err, errAgain) || time.Since(began) > 2*time.Second && !errors.Is(err, errFull) { // slots may move there several times a second
			b.Reset()
			failing = time.Now()
		}
		if err != nil && ctx.Err() == nil && time.Since(failing) > troubleAfter && f.greeter.fetching(from, err) {
			f.opt.Logger.Warn("this region cannot replicate from the other regions", "group", f.g.ID(), "reason", err)
		}
	}
}

// vector returns what the group has of a slot.
func (f *fetcher) vector(slot uint16) (v stamp.Vector) {
	f.g.View(func(m *fsm.Machine) {
		if r := fsm.RegionOf(m); r.State().Has() {
			v = r.Vector(nil, slot)
		}
	})
	return v
}

// eachVector calls visit with what the group has of some slots, which it mustn't keep. Writers wait for a few of them at a time.
func (f *fetcher) eachVector(slots *pieces.Slots, visit func(slot uint16, v stamp.Vector)) {
	for some := range slices.Chunk(slices.Collect(slots.All()), slotsAtOnce) {
		f.g.View(func(m *fsm.Machine) {
			var v stamp.Vector
			for _, slot := range some {
				if r := fsm.RegionOf(m); r.State().Has() {
					v = r.Vector(v[:0], slot)
				}
				visit(slot, v)
			}
		})
	}
}

// from gets what a region has: from one that writes all that is to come, too, until something goes wrong.
func (f *fetcher) from(ctx context.Context, m *roster.Member, writes bool) error {
	var missing pieces.Slots
	ask := f.links.at(m, f.state.Seeds)
	compare := func(left *pieces.Slots) *pieces.Question {
		q := asking(pieces.Compare, f.state.standing.View)(left)
		f.eachVector(left, func(slot uint16, v stamp.Vector) {
			newest := v.Newest()
			if f.state.Merges {
				newest = v.Of(m.Life).Stamp
			}
			if q.Newest = append(q.Newest, newest); len(v) == 0 && f.state.Merges {
				missing.Add(slot)
			}
		})
		return q
	}
	var streams []*stream
	err := ask.all(ctx, f.slots, compare, func(a *pieces.Answer, its pieces.Slots) error {
		s := &stream{fetcher: f, from: m, writes: writes, ask: ask, its: its, lacks: missing.And(&its), since: a.Since, after: a.Index, number: len(streams)}
		streams = append(streams, s)
		for i := range a.Copies {
			if _, wanted, err := s.wants(ctx, &a.Copies[i]); err != nil {
				return err
			} else if wanted {
				s.lacks.Add(a.Copies[i].Slot)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	f.progress.begin(m.Life, len(streams))
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var wg sync.WaitGroup
	for i, q := range f.room.begin(m.Life, len(streams)) {
		s := streams[i]
		s.queue = q
		wg.Go(func() { // Ends with ctx; waited for below.
			defer f.room.end(q)
			if err := s.run(ctx); err != nil {
				end(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// stream is what comes from one group of another region.
type stream struct {
	*fetcher
	from   *roster.Member
	writes bool // that region does
	ask    asker

	its   pieces.Slots // that both groups have
	since uint64       // pieces.Answer.Since
	after uint64       // index of the other's log up to which pieces have come
	lacks pieces.Slots // that have to come whole

	number int       // among those of the region
	heard  time.Time // see hearsay

	queue            *queue
	round, roundFrom uint64 // see heardRound
}

var (
	errAgain = errors.New("the other region's shards have changed")
	errLost  = errors.New("the other region no longer has the next deltas")
	errFull  = errors.New("this node has no memory left")
	errAhead = errors.New("this region has writes that the primary region has lost")
)

// drainRounds is how many answers with deltas may precede each copy of slots. With only one, the stream
// would fall behind while large slots are copied, lose its deltas, and start again.
const drainRounds = 16

func (s *stream) run(ctx context.Context) error {
	log, start, told := logName{s.state.standing.View, s.since, s.from.Life}, s.after, !s.writes
	drained := 0
	for first := true; ctx.Err() == nil; first = false { // the first answer says how far it is, before slots move again
		round, err := s.makeRoom(ctx)
		if err != nil {
			return err
		}
		asked, none := time.Now(), s.lacks == pieces.Slots{}
		if none && !told { // the group has all up to where the stream began
			told = true
			if at := s.ends.timeOf(log, start); !at.IsZero() {
				s.progress.reach(s.number, pieces.Progress{Life: s.from.Life, Since: s.since, Index: start}, at)
			}
		}
		a, err := s.question(ctx, &pieces.Question{Kind: pieces.Pieces, Slots: s.its, After: s.after, Wait: s.writes && none && !first,
			BundlesFlushes: s.bundlesFlushes()})
		if err != nil {
			return err
		}
		if !a.More {
			s.ends.note(log, logEnd{a.Index, asked})
		}
		if err := errors.Join(s.takePieces(ctx, a), s.takeFunctions(ctx, a)); err != nil {
			return err
		}
		s.heardRound(round, a)
		waiting, _ := s.room.load(s.queue)
		switch s.after = a.Index; {
		case s.lacks != pieces.Slots{} && a.More && drained < drainRounds:
			drained++
		case s.lacks != pieces.Slots{}:
			drained = 0
			if err := s.takeCopies(ctx); err != nil {
				return err
			}
		case s.writes:
			s.reached(asked, !a.More && none)
		case a.More || !none:
		case waiting > 0:
			retry.Sleep(ctx, lookSoon)
		default:
			s.room.finish(s.queue, math.MaxUint64)
			return nil
		}
		if s.state.Merges {
			if err := s.hearsay(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// reached notes how far the stream is, and with all that this is all that there was when it has asked.
func (s *stream) reached(asked time.Time, all bool) {
	from := stamp.Life(0)
	if s.state.Merges {
		from = s.from.ID
	}
	if !all {
		asked = time.Time{}
	} else if s.greeter.fetching(from, nil) {
		s.opt.Logger.Info("replication from another region has resumed", "region", s.from.Name)
	}
	to := pieces.Progress{Life: s.from.Life, Since: s.since, Index: s.after}
	s.room.behind(s.queue, func() { s.progress.reach(s.number, to, asked) })
}

func (s *stream) question(ctx context.Context, q *pieces.Question) (*pieces.Answer, error) {
	q.View = s.state.standing.View
	a, err := s.ask.one(ctx, q)
	switch {
	case err != nil:
		return nil, err
	case a.Since != s.since:
		return nil, errAgain
	case a.Lost: // comparing mends that; if it doesn't, people have to hear of it
		return nil, errLost
	}
	return a, nil
}

func (f *fetcher) arrival() *fsm.Arrival {
	return fsm.NewArrival(f.state.epoch(), f.progress.complete(), f.progress.since)
}

// propose has the group take something of so many bytes in, and returns the slots that it couldn't.
func (f *fetcher) propose(op fsm.Op, bytes int) ([]uint16, error) {
	if headroom.Low(int64(bytes)) {
		return nil, errFull
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: newReply()}
	if err := f.g.Propose(u); err != nil {
		return nil, err
	}
	reply, err := contentOf(u.Reply.Buf)
	return fsm.Untaken(reply), err
}

// commit is propose, and notes these slots.
func (s *stream) commit(op fsm.Op, bytes int) error {
	untaken, err := s.propose(op, bytes)
	for _, slot := range untaken {
		s.miss(slot)
	}
	return err
}

func (s *stream) miss(slot uint16) {
	if !planted.On(planted.GapIgnored) {
		s.lacks.Add(slot)
	}
}

// wants reports whether a copy of a slot is to take the place of the one here, whose newest stamp it returns. The home's always does, unless the home has lost
// something: what else is only here was written by a region that had been put back from a backup, and didn't know.
func (s *stream) wants(ctx context.Context, c *pieces.Copy) (before stamp.Stamp, wanted bool, err error) {
	if !s.its.Has(c.Slot) {
		return 0, false, pieces.ErrForm
	}
	own := s.vector(c.Slot)
	switch life := s.from.Life; {
	case s.state.Merges:
		wanted, err = s.wantsMerged(ctx, c, own)
		return 0, wanted, err
	case own.Newest() == c.Vector.Newest():
		return 0, false, nil
	case s.writes && own.Of(life).Stamp > c.Vector.Of(life).Stamp:
		return 0, false, errors.Join(errAhead, s.greeter.greet(ctx, s.from, &greeting{Ahead: &pieces.Copy{Slot: c.Slot, Vector: own}}))
	}
	return own.Newest(), s.writes || c.Vector.Covers(own), nil
}

// takeCopies gets some of the slots that have to come whole.
func (s *stream) takeCopies(ctx context.Context) error {
	q := &pieces.Question{Kind: pieces.Whole}
	for slot := range s.lacks.All() {
		if q.Slots.Add(slot); s.state.Merges {
			if q.Has = append(q.Has, s.vector(slot)); len(q.Has) == slotsAtOnce {
				break
			}
		}
	}
	a, err := s.question(ctx, q)
	if err != nil {
		return err
	}
	if len(a.Copies) == 0 {
		return pieces.ErrForm
	}
	in, bytes := s.arrival(), 0
	for i := range a.Copies {
		c := &a.Copies[i]
		s.lacks.Remove(c.Slot)
		before, wanted, err := s.wants(ctx, c)
		if err != nil {
			return err
		}
		if !wanted {
			continue
		}
		var parts []fsm.Op
		if s.state.Merges {
			parts = in.Blend(c)
		} else if parts, err = in.Merge(c, before); err != nil {
			return err
		}
		for _, part := range parts {
			if err := s.commit(part, len(c.Body)/len(parts)); err != nil {
				return err
			}
		}
		bytes += len(c.Body)
	}
	if in.Empty() {
		return nil
	}
	lacked := s.lacks
	if err := s.commit(in.Op(), bytes); err != nil {
		return err
	}
	if failed := s.lacks.Without(&lacked); failed != (pieces.Slots{}) {
		slot, _ := failed.First()
		return fmt.Errorf("cannot accept the copy of slot %d: it is moving to another shard, or has a value that this release cannot read", slot)
	}
	return nil
}

// takeFunctions gives the group the libraries of the home, or a new home those of the last one. They belong to no slot, and all groups have them.
func (s *stream) takeFunctions(ctx context.Context, theirs *pieces.Answer) error {
	own := uint64(0)
	s.g.View(func(m *fsm.Machine) { own = fsm.RegionOf(m).Functions() })
	source := s.state.Home
	if !s.state.Ready {
		source = s.state.Former
	}
	if own == theirs.Libraries || s.number > 0 || s.from.ID != source || !s.state.Ready && !s.state.IsHome() {
		return nil
	}
	a, err := s.question(ctx, &pieces.Question{Kind: pieces.Libraries, Slots: s.its})
	if err != nil {
		return err
	}
	in := s.arrival()
	in.Functions(a.Codes)
	return s.commit(in.Op(), 0)
}
