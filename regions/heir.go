package regions

import (
	"context"
	"errors"
	"fmt"
	"time"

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
		for b := (backoff{}); ctx.Err() == nil; b.wait(ctx, lookSoon, time.Second) {
			err := r.step(ctx, s)
			if s == nil && ctx.Err() == nil {
				r.greeter.fetching(err)
			}
			if err != nil && ctx.Err() == nil && time.Since(began) > troubleAfter && err.Error() != said {
				said = err.Error()
				r.opt.Logger.Warn("this region waits", "for", said)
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
	case s.Joining:
		return r.finishJoining(ctx, s)
	case s.Restored:
		return r.renew(ctx, s)
	case s.IsHome() && !s.Ready:
		return r.inherit(ctx, s)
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
	return r.conclude(s, func(region *roster.Region) error { region.Joining = false; return nil })
}

// renew gives a home that has lost writes another life, when it has heard from all others: who is given up, who is the home, and which lives were used.
func (r *Regions) renew(ctx context.Context, s *state) error {
	for id, err := range r.greeter.all(ctx, s) {
		return fmt.Errorf("region %s, which may have writes that were lost here: %w", s.Member(id).Name, err)
	}
	return r.conclude(s, func(region *roster.Region) error { return region.Renew() })
}

// inherit has a new home begin to write, when no other region has anything that it lacks, or can still get it.
//
// All groups are asked twice. The first time shows that none runs a write any more. But a transaction over several of them that has run may still have to
// bring keys back, which the second time shows.
func (r *Regions) inherit(ctx context.Context, s *state) error {
	if !planted.On(planted.HeirDoesNotWait) {
		if err := r.hasAll(ctx, s); err != nil {
			return err
		}
	}
	return r.conclude(s, func(region *roster.Region) error { region.Ready = true; return nil })
}

func (r *Regions) hasAll(ctx context.Context, s *state) error {
	view, own := s.standing.View, here(r.opt.Server)
	sum, err := own.totals(ctx, view)
	if err != nil {
		return err
	}
	mine, _, err := own.vectors(ctx, view)
	if err != nil {
		return err
	}
	for _, m := range s.Others() {
		if a := r.greeter.of(m.ID); a.lost() {
			return fmt.Errorf("region %s, which isn't reached: REGIONS PROMOTE gives it up", m.Name)
		}
		ask := r.links.at(&m, s.Seeds)
		their, err := ask.totals(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		theirs, lends, err := ask.vectors(ctx, view)
		if err != nil {
			return fmt.Errorf("region %s: %w", m.Name, err)
		}
		lacks := lends || m.ID == s.Former && their.Libraries != sum.Libraries
		for slot := range theirs {
			lacks = lacks || !mine[slot].Covers(theirs[slot])
		}
		if lacks {
			return fmt.Errorf("the last writes that region %s has", m.Name)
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
	mine, _, err := own.vectors(ctx, s.standing.View)
	if err != nil {
		return err
	}
	err = errors.New("the others have no home")
	for _, m := range s.Others() {
		if m.ID != s.Home && r.greeter.of(s.Home).problem == nil {
			continue
		}
		theirs, _, failure := r.links.at(&m, s.Seeds).vectors(ctx, 0)
		if err = failure; err != nil {
			continue
		}
		aside := int64(0)
		for slot := range mine {
			aside += int64(mine[slot].Beyond(theirs[slot]))
		}
		return r.conclude(s, func(region *roster.Region) error { region.Aside = aside; return nil })
	}
	return err
}
