package moment

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm"
)

// Check derives spans from each shard's files alone, but a restore also needs the shards to agree.
// A transaction or slot migration that was under way at the start of a span can prevent that. So
// both ends are tried with Find, the search that a restore uses. A trial restore would be simpler,
// but needs a shard's data in memory.

// firstRetry is the distance in ms from an unrestorable end to the next time that is tried.
const firstRetry = 16

// storageError is a failure to read a file, which says nothing about the archive's content.
type storageError struct{ error }

// Unwrap returns the cause.
func (e storageError) Unwrap() error { return e.error }

// uncounted hides the progress of reading files a second time.
type uncounted struct{ Progress }

// Add implements Progress.
func (uncounted) Add(int64) {}

// confirmSpans shortens the spans of a report until both their ends can be restored.
func (a *Archive) confirmSpans(ctx context.Context, r *Report) error {
	progress := a.o.Progress
	a.o.Progress = uncounted{progress}
	defer func() { a.o.Progress = progress }()
	var spans []Span
	for _, s := range r.Spans {
		from, err := a.nearest(ctx, r, s.From, s.To)
		to := from
		if err == nil {
			to, err = a.nearest(ctx, r, s.To, from)
		}
		switch {
		case err == nil:
			spans = append(spans, Span{from, to})
		case interrupted(ctx, err):
			return err
		case !errors.Is(err, errNoFiles): // conclude reports missing shards, unless they have expired.
			r.Problems = append(r.Problems, fmt.Errorf("nothing can be restored from %s to %s: %w", Text(s.From), Text(s.To), err))
		}
	}
	r.Spans = spans
	return nil
}

func interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.As(err, new(storageError))
}

// nearest tries times from at towards limit, in growing steps, and returns the first that can be
// restored.
func (a *Archive) nearest(ctx context.Context, r *Report, at, limit int64) (int64, error) {
	for step := int64(firstRetry); ; step *= 2 {
		err := retry(func() error { return a.restorable(ctx, r, at) })
		if err == nil || at == limit || interrupted(ctx, err) {
			return at, err
		}
		at += max(-step, min(step, limit-at))
	}
}

// restorable returns an error if a restore of a time would fail.
func (a *Archive) restorable(ctx context.Context, r *Report, at int64) error {
	m, err := a.find(ctx, Wish{At: at})
	if err != nil {
		return err
	}
	for i, g := range a.groups {
		cut := m.Cut[g.id]
		if cut == 0 || m.Ended[g.id] || retired(m.shards, g.id) {
			continue
		}
		if !slices.ContainsFunc(r.Groups[i].runs, func(r run) bool {
			return cut <= r.last && (r.first == 1 || a.hasBase(g, r.first, cut, m.terms[g.id]))
		}) {
			return fmt.Errorf("shard %d has no base for entry %d", g.id, cut)
		}
		if err := a.checkSoleOwner(ctx, g, m); err != nil {
			return err
		}
	}
	return nil
}

// checkSoleOwner returns an error if a shard's base has slots that their previous owner still
// serves at a restore point. Find cannot see such a migration if the archive starts after it.
func (a *Archive) checkSoleOwner(ctx context.Context, g *group, m *Moment) error {
	var given fsm.SlotSet
	for _, s := range m.steps[g.id] {
		if s.Word == "#seal" {
			given.Join(s.Slots)
		}
	}
	var others fsm.SlotSet // that other shards serve at the restore point, and seal soon after
	for id, steps := range m.steps {
		var gained fsm.SlotSet
		for _, s := range steps {
			switch {
			case id == g.id || s.Index <= m.Cut[id]:
			case s.Word == "#own" && s.Whole: // it also lists the slots that the shard had before
				gained.Join(without(s.Slots, without(s.Slots, &given)))
			case s.Word == "#own":
				gained.Join(s.Slots)
			case s.Word == "#seal":
				others.Join(without(s.Slots, &gained))
			}
		}
	}
	base, err := (&replay{a: a, g: g, to: m.Cut[g.id], term: m.terms[g.id]}).base(ctx)
	if err != nil {
		return err
	}
	if others == (fsm.SlotSet{}) || base == nil || base.Index < m.from[g.id] {
		return nil
	}
	served, err := a.servedIn(ctx, base)
	if err != nil || served == nil {
		return err
	}
	for _, s := range m.steps[g.id] {
		if s.Word == "#seal" && s.Index > base.Index && s.Index <= m.Cut[g.id] {
			served = without(served, s.Slots)
		}
	}
	if overlaps(served, &others) {
		return fmt.Errorf("slots were migrating to shard %d, and the archive lacks its earlier entries", g.id)
	}
	return nil
}
