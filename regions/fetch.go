package regions

import (
	"cmp"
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
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/store"
)

// In a secondary region, the primary of each shard pulls the writes to its slots. It compares
// version vectors with each shard of the primary region that serves some of these slots, and then
// streams that shard's deltas, each of which is one log entry's change to one slot. If the deltas
// of a slot are no longer retained, it copies the whole slot between two requests for deltas. After
// any error or change, in either region, it starts again with the comparison.
//
// A delta that cannot be applied yet, for example because the rest of its transaction comes from
// another shard, waits in the fetcher's reorder buffer, from which release applies it later. The
// fetcher also publishes its progress: how far it has applied each source's log, and up to what
// time it has all writes. REGIONS shows the lag from that, and REGIONS AWAIT waits for it.
//
// While the primary region is unreachable or not yet active, the shard fetches from the other
// regions in the same way, because they may have received more. For active-active replication, see
// fetch_merge.go.

// fetchTasks adds a task for each shard of which this node is the primary. The task commits the
// current membership to the shard if the shard is behind, and otherwise runs a fetcher if needed.
// The only writing region needs no fetchers, and neither does a removed one. If several regions
// write (Merges), a shard does not fetch until the node has checked at startup that its files are
// not outdated (Asleep), or while this region is known to have lost writes and has no new
// incarnation yet (Restored).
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
		if s.hasRegions() {
			// Discard the time up to which the shard has all writes if it lies in the future,
			// because it then came from a wrong clock.
			g.View(func(m *fsm.Machine) { fsm.RegionOf(m).DoubtComplete(latestComplete()) })
		}
		switch t, at := (task{g: g, term: g.Serving(), epoch: s.epoch()}), g.Region.Now().At(); {
		case t.term == 0:
		case at < t.epoch:
			wanted[t] = func(ctx context.Context) {
				for b := backoff(pollFast, time.Second); g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Stand(s.standing)}}) != nil && b.Sleep(ctx); {
				}
			}
		case at == t.epoch && s.hasRegions() && !s.Out && (s.Merges && !s.Restored && !r.Asleep() || !s.Merges && !s.Writes()):
			f := &fetcher{state: s, g: g, opt: r.opt, links: r.links, heartbeats: r.heartbeats, ends: &r.ends}
			g.View(func(m *fsm.Machine) { f.slots, t.since = fsm.RegionOf(m).Serves() })
			f.progress = &progress{g: g, view: s.standing.View, since: t.since, sources: 1}
			f.buffer = newReorderBuffer(g, s.standing.View, t.since, &r.dropped)
			if t.fetches = true; f.slots != (pieces.Slots{}) {
				wanted[t] = f.run
			}
		}
	}
}

// A fetcher replicates other regions' writes into one shard. It is replaced when the shard's
// primary, its slots or the membership change.
type fetcher struct {
	state      *state
	g          *store.Group
	slots      pieces.Slots
	opt        Options
	links      *links
	heartbeats *heartbeater
	ends       *logEnds

	progress *progress
	buffer   *reorderBuffer
}

// warnAfter is how long a background task may keep failing before that is reported. Brief failures
// are normal during elections and slot migration.
const warnAfter = 5 * time.Second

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
	f.retryLoop(ctx, 0, func() (err error) {
		if s.Ready {
			err = f.from(ctx, s.Member(s.Home), true)
		}
		if home := f.heartbeats.of(s.Home); !s.Ready || home.unreachable() {
			for _, m := range s.Others() {
				if a := f.heartbeats.of(m.ID); !a.unreachable() && (m.ID != s.Home || !s.Ready) {
					err = errors.Join(err, f.from(ctx, &m, false))
				}
			}
		}
		return err
	})
}

// retryLoop calls fetch repeatedly until ctx ends. Persistent failures are logged and shown by
// REGIONS. from is the key in heartbeater.fetchErrors.
func (f *fetcher) retryLoop(ctx context.Context, from stamp.Life, fetch func() error) {
	b := backoff(pollFast, 2*time.Second)
	for failing := time.Now(); ctx.Err() == nil; b.Sleep(ctx) {
		began := time.Now()
		err := fetch()
		// A change of shards is not a failure: slots may migrate several times a second.
		if errors.Is(err, errShardsChanged) || time.Since(began) > 2*time.Second && !errors.Is(err, errFull) {
			b.Reset()
			failing = time.Now()
		}
		if err != nil && ctx.Err() == nil && time.Since(failing) > warnAfter && f.heartbeats.noteFetchResult(from, err) {
			f.opt.Logger.Warn("this region cannot replicate from the other regions", "group", f.g.ID(), "reason", err)
		}
	}
}

// vector returns the local version vector of a slot.
func (f *fetcher) vector(slot uint16) (v stamp.Vector) {
	f.g.View(func(m *fsm.Machine) {
		if r := fsm.RegionOf(m); r.State().Has() {
			v = r.Vector(nil, slot)
		}
	})
	return v
}

// eachVector calls visit with the local version vector of each slot. visit must not retain the
// vector. Writes are blocked for only slotsAtOnce slots at a time.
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

// from replicates from region m, with one stream for each of its shards that shares slots with this
// one. If writes is set, it follows m until an error occurs. Otherwise it returns once it has
// caught up.
func (f *fetcher) from(ctx context.Context, m *roster.Member, writes bool) error {
	// With several writing regions, a slot that has no version vector here is copied in full.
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
		s := &stream{fetcher: f, from: m, writes: writes, ask: ask, shared: its, needsCopy: missing.And(&its), since: a.Since, after: a.Index, number: len(streams)}
		streams = append(streams, s)
		for i := range a.Copies {
			if _, wanted, err := s.wants(ctx, &a.Copies[i]); err != nil {
				return err
			} else if wanted {
				s.needsCopy.Add(a.Copies[i].Slot)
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
	for i, q := range f.buffer.begin(m.Life, len(streams)) {
		s := streams[i]
		s.queue = q
		wg.Go(func() { // Ends with ctx; waited for below.
			defer f.buffer.end(q)
			if err := s.run(ctx); err != nil {
				end(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// A stream replicates from one shard of another region, the source.
type stream struct {
	*fetcher
	from   *roster.Member
	writes bool // The source region executes writes.
	ask    asker

	shared    pieces.Slots // The slots that both shards serve.
	since     uint64       // Identifies the source's set of slots (pieces.Answer.Since).
	after     uint64       // The source's log index up to which deltas have been fetched.
	needsCopy pieces.Slots // The slots that must be copied in full.

	number          int       // The index among the streams from the source region.
	indirectChecked time.Time // See checkIndirect.

	queue            *queue
	round, roundFrom uint64 // See advanceRound.
}

var (
	errShardsChanged = errors.New("the other region's shards have changed")
	errLost          = errors.New("the other region no longer has the next deltas")
	errFull          = errors.New("this node has no memory left")
	errAhead         = errors.New("this region has writes that the primary region has lost")
)

// drainRounds is how many answers with deltas may precede each copy of slots. With only one, the stream
// would fall behind while large slots are copied, lose its deltas, and start again.
const drainRounds = 16

// run fetches deltas, and copies the slots in needsCopy in between. Unless s.writes is set, it
// returns once it has caught up and its buffered deltas are applied.
//
// A stream normally reports its progress when it has caught up, but frequent slot migrations may
// always restart it before then. The node therefore remembers where the source's log ended at
// various times (ends), and a new stream reports the time for its starting index once (told).
//
// The reorder buffer counts rounds, to know when a missing part of a transaction can no longer
// arrive. A stream finishes a round when it has fetched all writes that the source had begun before
// the round started.
func (s *stream) run(ctx context.Context) error {
	log, start, told := logName{s.state.standing.View, s.since, s.from.Life}, s.after, !s.writes
	drained := 0
	// The first request does not long-poll, so that progress is recorded before slots move again.
	for first := true; ctx.Err() == nil; first = false {
		round, err := s.awaitBufferSpace(ctx)
		if err != nil {
			return err
		}
		asked, none := time.Now(), s.needsCopy == pieces.Slots{}
		if none && !told { // The shard has everything up to the stream's starting index.
			told = true
			if at := s.ends.timeOf(log, start); !at.IsZero() {
				s.progress.advance(s.number, pieces.Progress{Life: s.from.Life, Since: s.since, Index: start}, at)
			}
		}
		a, err := s.question(ctx, &pieces.Question{Kind: pieces.Pieces, Slots: s.shared, After: s.after, Wait: s.writes && none && !first,
			BundlesFlushes: s.bundlesFlushes()})
		if err != nil {
			return err
		}
		if !a.More {
			s.ends.note(log, logEnd{a.Index, asked})
		}
		if err := errors.Join(s.receiveDeltas(ctx, a), s.syncFunctions(ctx, a)); err != nil {
			return err
		}
		s.advanceRound(round, a)
		waiting, _ := s.buffer.load(s.queue)
		switch s.after = a.Index; {
		case s.needsCopy != pieces.Slots{} && a.More && drained < drainRounds:
			drained++
		case s.needsCopy != pieces.Slots{}:
			drained = 0
			if err := s.copySlots(ctx); err != nil {
				return err
			}
		case s.writes:
			s.reportProgress(asked, !a.More && none)
		case a.More || !none:
		case waiting > 0:
			retry.Sleep(ctx, pollFast)
		default:
			s.buffer.finish(s.queue, math.MaxUint64)
			return nil
		}
		if s.state.Merges {
			// Also get the source's copies of writes whose own region sends no deltas here.
			if err := s.checkIndirect(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// reportProgress publishes the stream's position once its buffered deltas have been applied. all
// means that the source had no further deltas at the time asked.
func (s *stream) reportProgress(asked time.Time, all bool) {
	from := stamp.Life(0)
	if s.state.Merges {
		from = s.from.ID
	}
	if !all {
		asked = time.Time{}
	} else if s.heartbeats.noteFetchResult(from, nil) {
		s.opt.Logger.Info("replication from another region has resumed", "region", s.from.Name)
	}
	to := pieces.Progress{Life: s.from.Life, Since: s.since, Index: s.after}
	s.buffer.afterApplied(s.queue, func() { s.progress.advance(s.number, to, asked) })
}

func (s *stream) question(ctx context.Context, q *pieces.Question) (*pieces.Answer, error) {
	q.View = s.state.standing.View
	a, err := s.ask.one(ctx, q)
	switch {
	case err != nil:
		return nil, err
	case a.Since != s.since:
		return nil, errShardsChanged
	case a.Lost: // A new comparison should fix this. If not, retryLoop reports it.
		return nil, errLost
	}
	return a, nil
}

// arrival starts a transaction that applies fetched data in one log entry. It also logs the time up
// to which the shard has all writes, so that the other replicas know it.
func (f *fetcher) arrival() *fsm.Arrival {
	return fsm.NewArrival(f.state.epoch(), f.progress.complete(), f.progress.since)
}

// propose commits an operation with replicated data of the given size, and returns the slots for
// which the shard could not apply it.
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

// commit is like propose, and schedules a full copy of the slots that failed.
func (s *stream) commit(op fsm.Op, bytes int) error {
	untaken, err := s.propose(op, bytes)
	for _, slot := range untaken {
		s.miss(slot)
	}
	return err
}

// miss schedules a full copy of a slot.
func (s *stream) miss(slot uint16) {
	s.needsCopy.Add(slot)
}

// wants reports whether the source's version of a slot is needed. With a single writing region,
// that version replaces the local one, whose newest timestamp is returned as before.
//
// The primary region's version always wins, unless that region has lost writes of its own. Any
// other writes that exist only here came from a region that had been restored from a backup and had
// not noticed.
func (s *stream) wants(ctx context.Context, c *pieces.Copy) (before stamp.Stamp, wanted bool, err error) {
	if !s.shared.Has(c.Slot) {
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
		return 0, false, errors.Join(errAhead, s.heartbeats.send(ctx, s.from, &heartbeat{Ahead: &pieces.Copy{Slot: c.Slot, Vector: own}}))
	}
	return own.Newest(), s.writes || s.state.prevails(c.Vector, own), nil
}

// prevails reports whether version v of a slot replaces the other one, or equals it, while no region
// writes. The versions of a slot normally form a chain, and the later one prevails. They diverge in
// two cases:
//
//   - A region was restored from older files and wrote to the slot, if only by completing a
//     cross-shard transaction again.
//   - A promoted region did not know that another had joined, and so did not remove it. That one may
//     return with writes of the removed primary region, which the promotion has given up.
//
// A slot cannot be merged, so the version with more writes prevails. Those of removed regions only
// break a tie. All regions must decide alike, or a new primary region would never start.
func (s *state) prevails(v, other stamp.Vector) bool {
	if covers := v.Covers(other); covers || other.Covers(v) {
		return covers
	}
	return cmp.Or(cmp.Compare(s.writesOfMembers(v), s.writesOfMembers(other)),
		cmp.Compare(v.Writes(), other.Writes()), cmp.Compare(v.Newest(), other.Newest())) > 0
}

// writesOfMembers counts the writes in v by any incarnation of a region that has not been removed.
func (s *state) writesOfMembers(v stamp.Vector) (n uint64) {
	for _, seen := range v {
		life := seen.Stamp.Life()
		if slices.ContainsFunc(s.Members, func(m roster.Member) bool { return m.ID <= life && life <= m.Life }) {
			n += seen.Writes
		}
	}
	return n
}

// copySlots fetches and commits some of the slots in needsCopy.
func (s *stream) copySlots(ctx context.Context) error {
	q := &pieces.Question{Kind: pieces.Whole}
	for slot := range s.needsCopy.All() {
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
	if err := s.checkRevert(ctx, a.Copies); err != nil {
		return err
	}
	in, bytes := s.arrival(), 0
	for i := range a.Copies {
		c := &a.Copies[i]
		s.needsCopy.Remove(c.Slot)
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
	lacked := s.needsCopy
	if err := s.commit(in.Op(), bytes); err != nil {
		return err
	}
	if failed := s.needsCopy.Without(&lacked); failed != (pieces.Slots{}) {
		slot, _ := failed.First()
		return fmt.Errorf("cannot accept the copy of slot %d: it is moving to another shard, or has a value that this release cannot read", slot)
	}
	return nil
}

// checkRevert returns an error if copies from the primary region lack local writes, unless that
// region confirms that it is still ready. It may have been restored from files that were copied
// while it was catching up. Those have the current view, so only a heartbeat reveals the loss.
func (s *stream) checkRevert(ctx context.Context, copies []pieces.Copy) error {
	reverts := func(c pieces.Copy) bool { return s.shared.Has(c.Slot) && !c.Vector.Covers(s.vector(c.Slot)) }
	if !s.writes || s.state.Merges || !slices.ContainsFunc(copies, reverts) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	switch theirs, _, err := s.heartbeats.exchange(ctx, s.from, &heartbeat{}); {
	case err != nil:
		return err
	case theirs.Roster.View() != s.state.standing.View:
		return errOtherView
	case !theirs.Roster.Ready:
		return errAhead
	}
	return nil
}

// syncFunctions copies the function libraries from the primary region or, in a new primary region,
// from the former one. Libraries belong to no slot, and every shard stores all of them. Only the
// first stream from a region copies them.
func (s *stream) syncFunctions(ctx context.Context, theirs *pieces.Answer) error {
	own := uint64(0)
	s.g.View(func(m *fsm.Machine) { own = fsm.RegionOf(m).Functions() })
	source := s.state.Home
	if !s.state.Ready {
		source = s.state.Former
	}
	if own == theirs.Libraries || s.number > 0 || s.from.ID != source || !s.state.Ready && !s.state.IsHome() {
		return nil
	}
	a, err := s.question(ctx, &pieces.Question{Kind: pieces.Libraries, Slots: s.shared})
	if err != nil {
		return err
	}
	in := s.arrival()
	in.Functions(a.Codes)
	return s.commit(in.Op(), 0)
}
