package regions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/regions/roster"
)

// What a region has to do as a whole, the leader of its first group does. Each step ends with a change of the roster, which fails if that isn't what the step
// began with: so it doesn't matter who else has tried.

// ownTasks adds that, if this node leads.
func (r *Regions) ownTasks(s *state, wanted map[any]func(context.Context)) {
	first, cfg := r.opt.Server.First(), r.opt.Config.Current()
	if first == nil || first.Serving() == 0 || !s.has() && (s != nil || cfg.Region.Name == "" || cfg.ReplicaOf != "" || first.Startup.Following() != nil) {
		return
	}
	type affairs struct{ epoch uint64 }
	wanted[affairs{s.epoch()}] = func(ctx context.Context) {
		began, said := time.Now(), ""
		for b := backoff(lookSoon, time.Second); ctx.Err() == nil; b.Sleep(ctx) {
			err := r.step(ctx, s)
			if s == nil && ctx.Err() == nil {
				r.greeter.fetching(0, err)
			}
			if err != nil && ctx.Err() == nil && time.Since(began) > troubleAfter && err.Error() != said {
				said = err.Error()
				r.opt.Logger.Warn("this region cannot finish joining or changing its role yet; retrying", "for", said)
			}
		}
	}
}

// step does the next thing, or says why it can't.
func (r *Regions) step(ctx context.Context, s *state) error {
	if s == nil {
		if named := r.opt.Config.Current().Region; named.Of != "" {
			return r.join(ctx, named.Name, named.Of)
		}
		return r.create(r.opt.Config.Current().Region.Name)
	}
	recovered, known := r.opt.Server.Recovered()
	next := s.Region.Clone()
	switch next.SetAddrs(r.links.ownAddrs()); {
	case s.Out && s.Aside < 0:
		return r.countAside(ctx, s)
	case s.Out:
		return nil
	case known && recovered != s.Recovered:
		return r.conclude(s, func(region *roster.Region) error { region.Recovered = recovered; region.Lost(); return nil })
	case next.Member(s.ID).Said != s.Member(s.ID).Said:
		return r.conclude(s, func(region *roster.Region) error { *region = next; return nil })
	case s.Restored: // first, as it fetches nothing until then
		return r.renew(ctx, s)
	case s.Joining:
		return r.finishJoining(ctx, s)
	case s.Regains:
		return r.regain(ctx, s)
	case s.IsHome() && !s.Ready:
		return r.inherit(ctx, s)
	case s.IsHome() && s.Switching():
		return r.conclude(s, func(region *roster.Region) error { region.MoveHome(s.ID); return nil })
	case s.AwaitsKeys():
		return r.beginKeys(ctx, s)
	case s.IsHome() && s.Merges && !slices.Equal(s.Over(), s.Inherited):
		return r.inheritLives(ctx, s)
	}
	return nil
}

// conclude changes the roster if it still is s.
func (r *Regions) conclude(s *state, edit func(*roster.Region) error) error {
	_, err := r.ledger.change(func(region *roster.Region) error {
		if r.ledger.now().epoch() != s.epoch() {
			return nil
		}
		return edit(region)
	})
	return err
}

// finishJoining lets clients in when all slots have arrived.
func (r *Regions) finishJoining(ctx context.Context, s *state) error {
	sum, err := here(r.opt.Server).totals(ctx, s.standing.View)
	if err != nil || sum.Missing > 0 {
		return err
	}
	if s.Merges && s.Life.Count() > 1 { // the IDs of streams that it chooses were those of a region that is gone
		if err := r.compare(ctx, s, hasOwnWrites(s)); err != nil {
			return err
		}
	}
	return r.conclude(s, func(region *roster.Region) error { region.Joining = false; return nil })
}

// renew gives a region that has lost writes another life, when it has heard from all others: who is given up, who is the home, and which lives were used.
func (r *Regions) renew(ctx context.Context, s *state) error {
	for id, err := range r.greeter.all(ctx, s) {
		return fmt.Errorf("region %s, which may have writes that were lost here: %w", s.Member(id).Name, err)
	}
	forked, err := r.hasForked(ctx, s)
	if err != nil {
		return err
	}
	if forked {
		r.opt.Logger.Error("this region steps down: it was restored from older files and accepted writes before it noticed")
		return r.conclude(s, func(region *roster.Region) error { region.Resign(); return nil })
	}
	return r.conclude(s, func(region *roster.Region) error { return region.Renew() })
}

// regain has a region that was restored write again, when it has all that the others have of its former lives, and they take no more of these.
func (r *Regions) regain(ctx context.Context, s *state) error {
	if err := r.compare(ctx, s, hasOwnWrites(s)); err != nil {
		return err
	}
	own, err := r.greeter.figures(ctx, true)
	if err != nil {
		return err
	}
	return r.conclude(s, func(region *roster.Region) error {
		if region.Regains = false; own.Writes.Of(s.Life).Writes > 0 { // it was put back once more, to a backup from this very step
			region.Lost()
		}
		return nil
	})
}

// hasOwnWrites returns whether a slot has all that another region's has of the lives with this region's number.
func hasOwnWrites(s *state) func(mine, theirs stamp.Vector) bool {
	return func(mine, theirs stamp.Vector) bool {
		return !slices.ContainsFunc(theirs, func(seen stamp.Seen) bool {
			return seen.Stamp.Life().Region() == s.Life.Region() && !mine.Has(seen.Stamp)
		})
	}
}

// forkAfter is how much later than a lost write, in ms, another one must be to have come after the restore. A backup doesn't have all shards at one moment.
const forkAfter = 1000

// hasForked reports whether one of several regions that write has gone on with a life of which it had lost writes. Its vectors cover these then, and the others
// would take them for deleted.
func (r *Regions) hasForked(ctx context.Context, s *state) (bool, error) {
	if !s.Merges {
		return false, nil
	}
	own := here(r.opt.Server)
	if _, err := own.totals(ctx, s.standing.View); err != nil {
		return false, err
	}
	mine, err := own.settled().vectors(ctx, s.standing.View)
	if err != nil {
		return false, err
	}
	newest, firstLost := int64(0), int64(math.MaxInt64-forkAfter)
	for _, m := range s.Others() {
		theirs, err := r.links.at(&m, s.Seeds).vectors(ctx, 0)
		if err != nil {
			return false, fmt.Errorf("region %s: %w", m.Name, err)
		}
		for slot := range theirs {
			for life := s.ID; life <= s.Life; life++ {
				has, other := mine[slot].Of(life), theirs[slot].Of(life)
				if has.Stamp > other.Stamp && has.Writes <= other.Writes && has.Writes > 0 {
					return true, nil
				}
				if newest = max(newest, has.Stamp.Time()); other.Stamp > has.Stamp && other.Writes > 0 {
					firstLost = min(firstLost, other.Stamp.Time())
				}
			}
		}
	}
	return newest > firstLost+forkAfter, nil
}

// inherit has a new home begin to write, when no other region has anything that it lacks, or can still get it. Where several are to write for the first time, they
// begin with it.
func (r *Regions) inherit(ctx context.Context, s *state) error {
	if !planted.On(planted.HeirDoesNotWait) {
		if err := r.compare(ctx, s, func(mine, theirs stamp.Vector) bool {
			return mine.Covers(theirs) && (!s.Switching() || len(theirs) == 0 || theirs.Covers(mine))
		}); err != nil {
			return err
		}
	}
	return r.conclude(s, func(region *roster.Region) error {
		region.Ready, region.Merges = true, region.Merges || region.Switching()
		return nil
	})
}

// beginKeys is inherit for the keys of patterns.
func (r *Regions) beginKeys(ctx context.Context, s *state) error {
	if !planted.On(planted.HomeBeginsAtOnce) {
		if err := r.compare(ctx, s, stamp.Vector.Covers); err != nil {
			return err
		}
	}
	return r.conclude(s, func(region *roster.Region) error { region.BeginKeys(); return nil })
}

// inheritLives has the home look after what lives that are over have left, when all regions have the same of them.
func (r *Regions) inheritLives(ctx context.Context, s *state) error {
	over := s.Over()
	if err := r.compare(ctx, s, func(mine, theirs stamp.Vector) bool {
		differs := func(seen stamp.Seen) bool {
			life := seen.Stamp.Life()
			return s.Living(life) == nil && mine.Of(life) != theirs.Of(life)
		}
		return len(theirs) == 0 || !slices.ContainsFunc(mine, differs) && !slices.ContainsFunc(theirs, differs)
	}); err != nil {
		return err
	}
	return r.conclude(s, func(region *roster.Region) error { region.Inherited = over; return nil })
}

// catchesUpWithin is how long compare waits for what is on its way, where others go on writing.
const catchesUpWithin = 3 * time.Second

// compare returns nil if all groups of all regions go by this roster, and each slot here fits what each other region has had since.
//
// All groups are asked twice. The first time shows that none runs a write any more that the roster forbids. But a transaction over several of them that has run
// may still have to bring keys back, for which the second time waits.
func (r *Regions) compare(ctx context.Context, s *state, fits func(mine, theirs stamp.Vector) bool) error {
	view, own := s.standing.View, here(r.opt.Server)
	if i := slices.IndexFunc(s.Others(), func(m roster.Member) bool { a := r.greeter.of(m.ID); return a.lost() }); i >= 0 {
		return fmt.Errorf("region %s, which is unreachable: REGIONS PROMOTE removes it", s.Others()[i].Name)
	}
	sum, err := own.totals(ctx, view)
	if err != nil {
		return err
	}
	for _, m := range s.Others() {
		ask := r.links.at(&m, s.Seeds)
		their, err := ask.totals(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		theirs, err := ask.settled().vectors(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		for b, began := backoff(lookSoon, lookOften), time.Now(); ; {
			mine, err := own.settled().vectors(ctx, view)
			if err != nil {
				return err
			}
			if slices.EqualFunc(mine, theirs, fits) && (s.Ready || m.ID != s.Former || their.Libraries == sum.Libraries) {
				break
			}
			if !s.Merges || time.Since(began) > catchesUpWithin || !b.Sleep(ctx) {
				return fmt.Errorf("the last writes to be exchanged between this region and %s", m.Name)
			}
		}
	}
	return nil
}

// countAside counts the writes of a region that was given up that the others don't have.
func (r *Regions) countAside(ctx context.Context, s *state) error {
	own := here(r.opt.Server)
	if _, err := own.totals(ctx, s.standing.View); err != nil { // a group may still write
		return err
	}
	mine, err := own.vectors(ctx, s.standing.View)
	if err != nil {
		return err
	}
	err = errors.New("the other regions have no primary region")
	for _, m := range s.Others() {
		if m.ID != s.Home && r.greeter.of(s.Home).problem == nil {
			continue
		}
		theirs, failure := r.links.at(&m, s.Seeds).vectors(ctx, 0)
		if err = failure; err != nil {
			continue
		}
		aside := int64(0)
		for slot := range mine {
			aside += int64(r.started.Load().onlyHere(slot, mine[slot], theirs[slot]))
		}
		return r.conclude(s, func(region *roster.Region) error { region.Aside = aside; return nil })
	}
	return err
}
