package regions

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

// This file drives a region's role changes: joining, becoming the primary region, and recovering
// from lost writes. The primary of the first shard, which stores the region membership, runs them
// step by step. Each step ends with a membership change that applies only if the membership is
// still the one with which the step began, so concurrent attempts by other nodes are harmless.
//
// A region writes under an incarnation (stamp.Life), which consists of the region's number and a
// count, and starts a new one when it has lost writes. Each slot has a version vector, which tells
// which writes of each incarnation it contains: the timestamp of the newest, and their number. The
// steps compare these vectors between regions.
//
// Normally only the primary region (Home) writes. Merges means that several regions do.
// roster.Region documents the flags that select a step.

// roleTasks adds the task that calls step, if this node is the primary of the first shard. A
// database that has never had regions (s is nil) gets the task only if its configuration names a
// region, and it does not replicate another server.
func (r *Regions) roleTasks(s *state, wanted map[any]func(context.Context)) {
	first, cfg := r.opt.Server.First(), r.opt.Config.Current()
	if first == nil || first.Serving() == 0 || !s.hasRegions() && (s != nil || cfg.Region.Name == "" || cfg.ReplicaOf != "" || first.Startup.Following() != nil) {
		return
	}
	type roleKey struct{ epoch uint64 }
	wanted[roleKey{s.epoch()}] = func(ctx context.Context) {
		began, said := time.Now(), ""
		for b := backoff(pollFast, time.Second); ctx.Err() == nil; b.Sleep(ctx) {
			err := r.step(ctx, s)
			if s == nil && ctx.Err() == nil {
				r.heartbeats.noteFetchResult(0, err)
			}
			if err != nil && ctx.Err() == nil && time.Since(began) > warnAfter && err.Error() != said {
				said = err.Error()
				r.opt.Logger.Warn("this region cannot finish joining or changing its role yet; retrying", "for", said)
			}
		}
	}
}

// step performs the next pending step, if any. An error describes what the step is waiting for.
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
	case s.Out && s.Aside < 0: // This region was removed, and has not counted its writes yet.
		return r.countUnreplicated(ctx, s)
	case s.Out:
		return nil
	case known && recovered != s.Recovered:
		// The server was recovered from a minority of its nodes, so it may have lost writes.
		return r.changeIfCurrent(s, func(region *roster.Region) error { region.Recovered = recovered; region.Lost(); return nil })
	case next.Member(s.ID).Said != s.Member(s.ID).Said:
		// This region's addresses have changed. Said is their version.
		return r.changeIfCurrent(s, func(region *roster.Region) error { *region = next; return nil })
	case s.Restored: // This comes first, because a restored region may not fetch until it is renewed.
		return r.renew(ctx, s)
	case s.Joining:
		return r.finishJoining(ctx, s)
	case s.Regains:
		return r.regain(ctx, s)
	case s.IsHome() && !s.Ready:
		return r.activatePrimary(ctx, s)
	case s.IsHome() && s.Switching():
		// The database is switching to several writers. Appointing this region again pauses its
		// writes, and activatePrimary then completes the switch.
		return r.changeIfCurrent(s, func(region *roster.Region) error { region.MoveHome(s.ID); return nil })
	case s.AwaitsKeys():
		return r.activatePatterns(ctx, s)
	case s.IsHome() && s.Merges && !slices.Equal(s.Over(), s.Inherited):
		return r.adoptIncarnations(ctx, s)
	}
	return nil
}

// changeIfCurrent edits the membership if it is still s, and otherwise does nothing.
func (r *Regions) changeIfCurrent(s *state, edit func(*roster.Region) error) error {
	_, err := r.membership.change(func(region *roster.Region) error {
		if r.membership.now().epoch() != s.epoch() {
			return nil
		}
		return edit(region)
	})
	return err
}

// finishJoining opens the region to clients once all slots have arrived.
func (r *Regions) finishJoining(ctx context.Context, s *state) error {
	sum, err := askLocal(r.opt.Server).totals(ctx, s.standing.View)
	if err != nil || sum.Missing > 0 {
		return err
	}
	// A region that reuses a removed region's number needs that region's writes first, because
	// generated stream IDs contain the number.
	if s.Merges && s.Life.Count() > 1 {
		if err := r.compare(ctx, s, hasOwnWrites(s)); err != nil {
			return err
		}
	}
	return r.changeIfCurrent(s, func(region *roster.Region) error { region.Joining = false; return nil })
}

// renew gives a region that has lost writes a new incarnation, or removes it if its history has
// forked. All other regions must reply first, so that it knows of all removals, the primary region,
// and the incarnations already used.
func (r *Regions) renew(ctx context.Context, s *state) error {
	for id, err := range r.heartbeats.sendAll(ctx, s) {
		return fmt.Errorf("region %s, which may have writes that were lost here: %w", s.Member(id).Name, err)
	}
	forked, err := r.hasForked(ctx, s)
	if err != nil {
		return err
	}
	if forked {
		r.opt.Logger.Error("this region steps down: it was restored from older files and accepted writes before it noticed")
		return r.changeIfCurrent(s, func(region *roster.Region) error { region.Resign(); return nil })
	}
	return r.changeIfCurrent(s, func(region *roster.Region) error { return region.Renew() })
}

// regain lets a restored region write again, once it has all writes of its former incarnations that
// the others have, and they have stopped accepting more of them.
func (r *Regions) regain(ctx context.Context, s *state) error {
	if err := r.compare(ctx, s, hasOwnWrites(s)); err != nil {
		return err
	}
	own, err := r.heartbeats.metrics(ctx, true)
	if err != nil {
		return err
	}
	return r.changeIfCurrent(s, func(region *roster.Region) error {
		// If the new incarnation already has writes, the region was restored again, from a backup
		// taken during this step.
		if region.Regains = false; own.Writes.Of(s.Life).Writes > 0 {
			region.Lost()
		}
		return nil
	})
}

// hasOwnWrites returns a predicate for compare: the local slot has all of the other region's writes
// that were made under this region's number, by any incarnation.
func hasOwnWrites(s *state) func(mine, theirs stamp.Vector) bool {
	return func(mine, theirs stamp.Vector) bool {
		return !slices.ContainsFunc(theirs, func(seen stamp.Seen) bool {
			return seen.Stamp.Life().Region() == s.Life.Region() && !mine.Has(seen.Stamp)
		})
	}
}

// forkAfter is how much later than a lost write, in ms, another write must be to count as made
// after the restore. A backup does not capture all shards at the same instant.
const forkAfter = 1000

// hasForked reports whether this region, as one of several writers, continued to write under an
// incarnation of which it had lost writes. Its vectors then cover the lost writes, so the other
// regions would treat them as deleted.
func (r *Regions) hasForked(ctx context.Context, s *state) (bool, error) {
	if !s.Merges {
		return false, nil
	}
	own := askLocal(r.opt.Server)
	if _, err := own.totals(ctx, s.standing.View); err != nil {
		return false, err
	}
	mine, err := own.afterWriteBacks().vectors(ctx, s.standing.View)
	if err != nil {
		return false, err
	}
	// There are two signs of a fork. Within a slot, this region has a later write than another
	// region, but no more writes in total. Across slots, its newest write is clearly later than one
	// that only another region has.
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

// activatePrimary lets a new primary region start writing, once no other region has, or can still
// receive, writes that it lacks, except in a diverged slot whose local version prevails. On the first
// switch to several writers, all regions must have identical data, and this step enables writing in
// all of them.
func (r *Regions) activatePrimary(ctx context.Context, s *state) error {
	if err := r.compare(ctx, s, func(mine, theirs stamp.Vector) bool {
		if s.Switching() {
			return mine.Covers(theirs) && (len(theirs) == 0 || theirs.Covers(mine))
		}
		return mine.Covers(theirs) || !s.Merges && s.prevails(mine, theirs)
	}); err != nil {
		return err
	}
	return r.changeIfCurrent(s, func(region *roster.Region) error {
		region.Ready, region.Merges = true, region.Merges || region.Switching()
		return nil
	})
}

// activatePatterns is like activatePrimary, for the key patterns assigned to this region.
func (r *Regions) activatePatterns(ctx context.Context, s *state) error {
	if err := r.compare(ctx, s, stamp.Vector.Covers); err != nil {
		return err
	}
	return r.changeIfCurrent(s, func(region *roster.Region) error { region.BeginKeys(); return nil })
}

// adoptIncarnations makes the primary region responsible for cleaning up after ended incarnations,
// once all regions have the same writes from them. With several writers, each region cleans up
// after its own writes, for example by deleting a key whose expiry it has set. An incarnation that
// ended with a restore or a removal needs a successor for that.
func (r *Regions) adoptIncarnations(ctx context.Context, s *state) error {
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
	return r.changeIfCurrent(s, func(region *roster.Region) error { region.Inherited = over; return nil })
}

// catchUpTimeout is how long compare waits for writes in transit when several regions write.
const catchUpTimeout = 3 * time.Second

// compare returns nil if all shards of all regions use membership s, and fits holds for each slot's
// local vector and the vector that each other region reported after adopting s.
//
// Each shard is asked twice. The first query (totals) fails unless the shard uses s, and so shows
// that it no longer executes writes that s forbids. The second waits for the write-backs of
// cross-shard transactions that have already executed. These bring a transaction's changes to its
// other shards, whose vectors lack them until then.
func (r *Regions) compare(ctx context.Context, s *state, fits func(mine, theirs stamp.Vector) bool) error {
	view, own := s.standing.View, askLocal(r.opt.Server)
	if i := slices.IndexFunc(s.Others(), func(m roster.Member) bool { a := r.heartbeats.of(m.ID); return a.unreachable() }); i >= 0 {
		return fmt.Errorf("region %s, which is unreachable: REGIONS PROMOTE removes it", s.Others()[i].Name)
	}
	sum, err := own.totals(ctx, view)
	if err != nil {
		return err
	}
	if len(s.Others()) == 0 {
		// A cross-shard transaction that was replicated from a region before its removal may still
		// have write-backs in progress.
		_, err := own.afterWriteBacks().vectors(ctx, view)
		return err
	}
	for _, m := range s.Others() {
		ask := r.links.at(&m, s.Seeds)
		their, err := ask.totals(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		theirs, err := ask.afterWriteBacks().vectors(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		for b, began := backoff(pollFast, pollNormal), time.Now(); ; {
			mine, err := own.afterWriteBacks().vectors(ctx, view)
			if err != nil {
				return err
			}
			// A new primary region also needs the function libraries of the former one.
			if slices.EqualFunc(mine, theirs, fits) && (s.Ready || m.ID != s.Former || sum.hasLibrariesOf(&their)) {
				break
			}
			if !s.Merges || time.Since(began) > catchUpTimeout || !b.Sleep(ctx) {
				return fmt.Errorf("the last writes to be exchanged between this region and %s", m.Name)
			}
		}
	}
	return nil
}

// countUnreplicated counts the writes of this removed region that the others lack, and stores the
// result in roster.Region.Aside. REGIONS shows it, so that the operator can judge the loss. It
// compares with the primary region or, if heartbeats to that one fail, with the first region that
// responds.
func (r *Regions) countUnreplicated(ctx context.Context, s *state) error {
	own := askLocal(r.opt.Server)
	// All shards must have adopted the removal, or one might still be writing.
	if _, err := own.totals(ctx, s.standing.View); err != nil {
		return err
	}
	mine, err := own.afterWriteBacks().vectors(ctx, s.standing.View)
	if err != nil {
		return err
	}
	err = errors.New("the other regions have no primary region")
	for _, m := range s.Others() {
		if m.ID != s.Home && r.heartbeats.of(s.Home).problem == nil {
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
		return r.changeIfCurrent(s, func(region *roster.Region) error { region.Aside = aside; return nil })
	}
	return err
}
