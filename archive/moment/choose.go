package moment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// Wish is the moment that somebody wants. The zero value is the latest that there is.
type Wish struct {
	At     int64  // Unix ms; 0: not said
	Group  uint32 // just before an entry of this group,
	Before uint64 // which has this index; 0: not said
}

// Moment is one to which an archive can bring back all data.
type Moment struct {
	At  int64 // Unix ms
	Cut Cut   // up to which entry of each group; 0: the group had none yet
	// terms are those of the leaders whose files have these entries.
	terms map[uint32]uint64
	// Ended are groups that had no slots any more.
	Ended map[uint32]bool
	// shards owned slots at that time. A gap in the log of any other shard loses nothing.
	shards archive.ShardSet
	// steps are those of each shard around that time, after its entry in from.
	steps map[uint32][]Step
	from  map[uint32]uint64
}

// EndError says that an archive ends before the moment that is wanted. It may go on.
type EndError struct{ text string }

// Error implements error.
func (e *EndError) Error() string { return e.text }

// slack is how far the logs are read around a moment at least. Messages between groups take less, and the clocks of the nodes differ by less.
const slack = 2 * time.Second

// Find finds out up to which entry each group has to come for a moment that is wanted, or the last before it at which nothing was on its way half
// done.
func (a *Archive) Find(ctx context.Context, w Wish) (m *Moment, err error) {
	err = retry(func() error {
		m, err = a.find(ctx, w)
		return err
	})
	return m, err
}

func (a *Archive) find(ctx context.Context, w Wish) (*Moment, error) {
	if w.Before != 0 {
		at, err := a.timeOf(ctx, w.Group, w.Before)
		if err != nil {
			return nil, err
		}
		w.At = at + 1 // what came in the same millisecond counts
	}
	m := &Moment{At: w.At, Ended: map[uint32]bool{}}
	if err := a.within(ctx, m, w.Before != 0); err != nil {
		return nil, err
	}
	var seen map[uint32]uint64
	for around := slack.Milliseconds() + max(0, w.At-m.At); ; around *= 8 {
		steps, from, err := a.around(ctx, m, around)
		if err != nil {
			return nil, err
		}
		if maps.Equal(from, seen) {
			return nil, fmt.Errorf("a cross-shard operation was in progress at %s, and the archive lacks its start: choose a later restore point", Text(m.At))
		}
		seen = from
		if _, there := m.Cut[w.Group]; there && w.Before != 0 {
			m.Cut[w.Group] = w.Before - 1
			m.Cut.excludeCommits(steps, place{w.Group, w.Before})
		}
		before := maps.Clone(m.Cut)
		m.Cut.Lower(Links(steps))
		whole := true
		for id, n := range m.Cut {
			whole = whole && (n >= from[id] || from[id] == 0)
			m.Ended[id] = m.Ended[id] && n == before[id]
		}
		if whole {
			m.steps, m.from = steps, from
			return m, nil
		}
	}
}

// within makes sure that the archive has a moment, or takes the last that it has: where none was named, and, with near, if the one that was named is later.
// Just after an accident most groups have nothing new.
func (a *Archive) within(ctx context.Context, m *Moment, near bool) error {
	shards, err := a.shardsAt(ctx, cmp.Or(m.At, endless))
	if err != nil {
		return err
	}
	first, earliest, newest := int64(0), int64(endless), int64(0)
	ends, latest := map[uint32]sight{}, sight{}
	for _, g := range a.groups {
		end, found, err := a.at(ctx, g, endless)
		begin, whole := int64(0), false
		if err == nil {
			begin, whole, err = a.beginning(ctx, g)
		}
		switch {
		case err != nil:
			return err
		case found && begin != 0:
		case retired(shards, g.id):
			m.Ended[g.id] = true
			continue
		case whole && len(g.bases) == 0 && a.causes(g) == "":
			continue // it has just begun
		default:
			return a.unusable(g)
		}
		earliest, newest, ends[g.id] = min(earliest, begin), max(newest, a.until(g, end)), end
		if end.at > latest.at {
			latest = end
		}
		if !whole { // it was there before the archive was
			first = max(first, begin)
		}
	}
	if len(ends) == 0 {
		return errors.New("the archive has no restore point yet")
	}
	last, late, lost := newest, uint32(0), a.lostCheckpoint(latest)
	for _, g := range a.groups {
		s, found := ends[g.id]
		if !found {
			continue
		}
		end := a.reach(g, s, newest)
		if end < cmp.Or(m.At, newest) {
			if m.Ended[g.id], err = a.hasEnded(ctx, g, shards); err != nil {
				return err
			}
		}
		if m.Ended[g.id] {
			continue
		}
		if lost = cmp.Or(a.lostTail(g, s), lost); end < last {
			last, late = end, g.id
		}
	}
	switch first = max(first, earliest); {
	case last < first:
		return errors.Join(errors.New("there is no restore point common to all shards"), lost)
	case lost != nil && (m.At == 0 || m.At > last):
		return cmp.Or(a.missingShards(shards), error(&DamageError{lost, last}))
	case m.At == 0:
		if m.At = last; newest-last > Idle.Milliseconds() {
			a.o.Progress.Say("shard %d has no entries after %s, while other shards "+
				"continue to %s: all shards are restored to the same point", late, Text(last), Text(newest))
		}
	case m.At > last && near:
		m.At = last
	case m.At > last && late == 0:
		return &EndError{fmt.Sprintf("the archive ends before %s: its last restore point is %s", Text(m.At), Text(last))}
	case m.At > last:
		return &EndError{fmt.Sprintf("the archive has no data of shard %d at %s: the last restore point is %s", late, Text(m.At), Text(last))}
	case m.At < first:
		return fmt.Errorf("the archive begins after %s: the first restore point is %s%s", Text(m.At), Text(first), a.causes(a.groups[0]))
	}
	if shards, err = a.shardsAt(ctx, m.At); err != nil {
		return err
	}
	for _, g := range a.groups {
		if s, found := ends[g.id]; found && a.reach(g, s, newest) >= m.At {
			m.Ended[g.id] = false // it ended only after the moment
		}
	}
	for _, id := range shards.IDs {
		if m.Ended[id] { // it has lost its slots only since
			g, _ := a.groupOf(id)
			return a.unusable(g)
		}
	}
	m.shards = shards
	return a.missingShards(shards)
}

// unusable returns the error for a shard that cannot be restored to any moment.
func (a *Archive) unusable(g *group) error {
	if n := len(g.logs); n > 0 && needsKey(a.unsound[g.logs[n-1].name]) {
		return fmt.Errorf("%s: %w", g.logs[n-1].name, a.unsound[g.logs[n-1].name])
	}
	return fmt.Errorf("the archive has no data from which shard %d can be restored%s", g.id, a.causes(g))
}

// reach returns the last time to which a shard can be restored, given its last restore point and
// the newest time of any shard.
func (a *Archive) reach(g *group, last sight, newest int64) int64 {
	if last.header == nil && last.at >= newest-Idle.Milliseconds() {
		return max(last.at, newest-sending.Milliseconds())
	}
	return a.until(g, last)
}

// hasEnded reports whether a shard is not needed after the end of its log, when the set is valid.
func (a *Archive) hasEnded(ctx context.Context, g *group, shards archive.ShardSet) (bool, error) {
	if len(shards.IDs) > 0 {
		return retired(shards, g.id), nil
	}
	return a.servesNothing(ctx, g)
}

// An idle shard has a restore point in its log only now and then. Earlier releases wrote no
// checkpoints, so in their archives a shard that ends a little before the others counts as idle,
// except for the last seconds, whose writes may not have been sent.
const (
	Idle    = 40 * time.Second
	sending = 5 * time.Second
)

// around sets the cut to the last entries up to the moment, and returns the steps of all groups for some time before and after it. from says
// behind which entry of each group they begin; 0: there is nothing earlier.
func (a *Archive) around(ctx context.Context, m *Moment, ms int64) (steps map[uint32][]Step, from map[uint32]uint64, err error) {
	m.Cut = Cut{}
	m.terms = map[uint32]uint64{}
	at := map[uint32]sight{}
	for _, g := range a.groups {
		s, found, err := a.at(ctx, g, m.At)
		if err != nil {
			return nil, nil, err
		}
		at[g.id], m.terms[g.id] = s, s.term
		if !found { // it is new
			m.terms[g.id] = endless
		}
	}
	steps, from = map[uint32][]Step{}, map[uint32]uint64{}
	for _, g := range a.groups {
		s, _, err := a.at(ctx, g, m.At-ms)
		if err != nil {
			return nil, nil, err
		}
		from[g.id] = min(s.index, at[g.id].index)
		if err := a.look(ctx, g, m, ms, at[g.id], from, steps); err != nil {
			return nil, nil, err
		}
	}
	return steps, from, nil
}

// look does around's work for one group, of which a moment is known.
func (a *Archive) look(ctx context.Context, g *group, m *Moment, ms int64, known sight, from map[uint32]uint64, steps map[uint32][]Step) error {
	for {
		cut, seen, later := known.index, known.at, false
		var found []Step
		err := a.walk(ctx, g, from[g.id]+1, m.terms[g.id], func(r archive.Record) error {
			if r.At != 0 {
				if later = later || r.At > m.At; r.At <= m.At {
					cut, seen = max(cut, r.Index), max(seen, r.At)
				}
				if r.At > m.At+ms {
					return errEnough
				}
				return nil
			}
			// Between two moments the time of the entry itself has to do. What has that of the moment may have come some microseconds later.
			if !later && r.Index == cut+1 {
				if len(r.Data) == 0 {
					cut++
				} else if h, _, err := fsm.ParseHeader(r.Data); err != nil {
					return err
				} else if h.Time < m.At {
					cut++
				}
			}
			more, err := Steps(r)
			found = append(found, more...)
			return err
		})
		var missing *Gap
		if errors.As(err, &missing) && missing.To != 0 && missing.To <= known.index {
			from[g.id] = missing.To // the archive goes on behind it
			continue
		}
		switch {
		case err != nil && missing == nil:
			return err
		case missing != nil && !later && seen < m.At && !m.Ended[g.id] && !retired(m.shards, g.id): // the moment is in the gap
			missing.Before = seen
			return missing
		}
		m.Cut[g.id], steps[g.id] = cut, found
		return nil
	}
}

// timeOf returns the time of an entry, by its own clock as far as that is between the moments around it.
func (a *Archive) timeOf(ctx context.Context, id uint32, index uint64) (at int64, err error) {
	g, err := a.groupOf(id)
	if err != nil {
		return 0, err
	}
	begin := uint64(0)
	for _, f := range g.logs {
		if a.unsound[f.name] == nil && f.Index <= index {
			begin = f.Index
		}
	}
	if begin == 0 {
		return 0, fmt.Errorf("the archive doesn't have entry %d of shard %d", index, id)
	}
	before, after, found := int64(0), int64(0), false
	for _, f := range g.logs { // the moment in front may stand in the file before
		if f.next != nil && f.next.Index == begin && a.unsound[f.name] == nil {
			begin = f.Index
			break
		}
	}
	err = a.walk(ctx, g, begin, endless, func(r archive.Record) error {
		switch {
		case r.At != 0 && r.Index < index:
			before = max(before, r.At)
		case r.At != 0:
			after = r.At
			return errEnough
		case r.Index == index:
			found = true
			if len(r.Data) > 0 {
				h, _, err := fsm.ParseHeader(r.Data)
				at = h.Time
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if !found {
		return 0, fmt.Errorf("the archive doesn't have entry %d of shard %d", index, id)
	}
	if after != 0 {
		at = min(at, after)
	}
	return max(at, before), nil
}
