package moment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/quorate/quorate/archive"
)

// This file turns the target of a point-in-time restore into a cut: the last log entry to replay in
// each shard. It starts from the archived restore points, which record a shard's commit index at a
// time. It then examines the nearby steps, the parts of cross-shard operations in each log, so that
// the cut splits no transaction or slot migration.

// Wish is a restore target: either a time, or the point just before one entry. The zero value
// requests the latest restore point.
type Wish struct {
	At     int64  // Unix ms; 0: unset
	Group  uint32 // the shard to which Before refers
	Before uint64 // index of the first entry to exclude; 0: unset
}

// Moment is a restore point that is consistent across all shards.
type Moment struct {
	At  int64 // Unix ms
	Cut Cut   // 0 for a shard that had no entries yet
	// terms holds, for each shard, the term of the file that contains its restore point: see walk.
	terms map[uint32]uint64
	// Ended marks the shards that no longer owned slots.
	Ended map[uint32]bool
	// shards owned slots at that time. A gap in the log of any other shard loses nothing.
	shards archive.ShardSet
	// steps are those of each shard around that time, after its entry in from.
	steps map[uint32][]Step
	from  map[uint32]uint64
	lost  map[uint32]uint64 // the first entry of each shard that the next crash lost, if any
	empty map[entryRef]bool // the scanned entries that have no data
}

// EndError means that the archive ends before the requested time. A retry may succeed if a server
// is still writing the archive.
type EndError struct{ text string }

// Error implements error.
func (e *EndError) Error() string { return e.text }

// minScanWindow is how far the logs are at least scanned before and after a restore point. It is
// assumed to exceed the latency of cross-shard messages and the clock skew between nodes.
const minScanWindow = 2 * time.Second

// scanGrowth is the factor by which a scan is widened.
const scanGrowth = 8

// Find returns the restore point for a target. It takes each shard's last entry at the requested
// time, and lowers these indexes until no cross-shard message is included without the entry that
// sent it.
func (a *Archive) Find(ctx context.Context, w Wish) (m *Moment, err error) {
	err = retry(func() error {
		m, err = a.find(ctx, w)
		return err
	})
	return m, err
}

// find is one attempt of Find. If the cut falls below the scanned entries, it may have further
// dependencies, so the scan is repeated with a wider window.
func (a *Archive) find(ctx context.Context, w Wish) (*Moment, error) {
	if w.Before != 0 {
		at, err := a.timeOf(ctx, w.Group, w.Before)
		if err != nil {
			return nil, err
		}
		w.At = at + 1 // Include other entries of the same millisecond.
	}
	m := &Moment{At: w.At, Ended: map[uint32]bool{}}
	if err := a.resolveTime(ctx, m, w.Before != 0); err != nil {
		return nil, err
	}
	for _, g := range a.groups {
		if err := a.warnOfUnknownStart(ctx, g, m.At); err != nil {
			return nil, err
		}
	}
	var seen map[uint32]uint64
	for around := minScanWindow.Milliseconds() + max(0, w.At-m.At); ; around *= scanGrowth {
		steps, from, err := a.scanAround(ctx, m, around)
		if err != nil {
			return nil, err
		}
		if maps.Equal(from, seen) {
			return nil, fmt.Errorf("a cross-shard operation was in progress at %s, and the archive lacks its start: choose a later restore point", Text(m.At))
		}
		seen = from
		if _, there := m.Cut[w.Group]; there && w.Before != 0 {
			m.Cut[w.Group], m.terms[w.Group] = w.Before-1, endless // the log that timeOf read
			m.Cut.excludeCommits(steps, entryRef{w.Group, w.Before})
		}
		before := maps.Clone(m.Cut)
		m.excludeUnfounded(steps, from)
		links, err := a.linksAround(ctx, *m, around, steps, from)
		if err != nil {
			return nil, err
		}
		m.Cut.Lower(links)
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

// resolveTime checks that the archive covers m.At, and sets m.Ended and m.shards. It sets m.At to
// the latest restorable time if m.At is 0, or if it is too late and near is set. near serves a
// restore to just before a recent entry, when most shards have archived nothing newer.
func (a *Archive) resolveTime(ctx context.Context, m *Moment, near bool) error {
	shards, err := a.shardsAt(ctx, cmp.Or(m.At, endless))
	if err != nil {
		return err
	}
	first, earliest, newest := int64(0), int64(endless), int64(0)
	ends, latest := map[uint32]restorePoint{}, restorePoint{}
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
			continue // The shard is new.
		default:
			return a.unusable(g)
		}
		earliest, newest, ends[g.id] = min(earliest, begin), max(newest, a.until(g, end)), end
		if end.at > latest.at {
			latest = end
		}
		if !whole { // The shard is older than the archive.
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
			m.Ended[g.id] = false // It lost its slots only after the restore point.
		}
	}
	for _, id := range shards.IDs {
		if m.Ended[id] { // It still owned slots at the restore point.
			g, _ := a.groupOf(id)
			return a.unusable(g)
		}
	}
	m.shards = shards
	return a.missingShards(shards)
}

// unusable returns the error for a shard that cannot be restored to any moment.
func (a *Archive) unusable(g *group) error {
	if n := len(g.logs); n > 0 && needsKey(a.excluded[g.logs[n-1].name]) {
		return fmt.Errorf("%s: %w", g.logs[n-1].name, a.excluded[g.logs[n-1].name])
	}
	return fmt.Errorf("the archive has no data from which shard %d can be restored%s", g.id, a.causes(g))
}

// reach returns the last time to which a shard can be restored, given its last restore point and
// the newest time of any shard.
func (a *Archive) reach(g *group, last restorePoint, newest int64) int64 {
	if last.header == nil && last.at >= newest-Idle.Milliseconds() {
		return max(last.at, newest-uploadDelay.Milliseconds())
	}
	return a.until(g, last)
}

// hasEnded reports whether a shard is not needed after the end of its log. It consults the set of
// slot owners, or the shard's log if the archive records no such set.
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
	Idle        = 40 * time.Second
	uploadDelay = 5 * time.Second
)

// scanAround sets m.Cut to each shard's last entry at m.At, and returns the cross-shard steps
// within ms milliseconds of that time. from holds the entry after which each shard's scan started,
// or 0 if it started at the beginning of the log.
func (a *Archive) scanAround(ctx context.Context, m *Moment, ms int64) (steps map[uint32][]Step, from map[uint32]uint64, err error) {
	m.Cut = Cut{}
	m.terms = map[uint32]uint64{}
	at, err := a.pointsAt(ctx, m.At)
	if err != nil {
		return nil, nil, err
	}
	for _, g := range a.groups {
		s, found := at[g.id]
		m.terms[g.id] = s.term
		if !found { // The shard has no restore point that early.
			m.terms[g.id] = endless
		}
	}
	start, err := a.scanStart(ctx, m, at)
	if err != nil {
		return nil, nil, err
	}
	m.empty = map[entryRef]bool{}
	steps, from = map[uint32][]Step{}, map[uint32]uint64{}
	for _, g := range a.groups {
		s, _, err := a.at(ctx, g, start-ms)
		if err != nil {
			return nil, nil, err
		}
		kept, err := a.lastKept(ctx, g, s, m.terms[g.id])
		if err != nil {
			return nil, nil, err
		}
		from[g.id] = min(kept, at[g.id].index)
		if err := a.scanShard(ctx, g, m, ms, at[g.id], from, steps); err != nil {
			return nil, nil, err
		}
	}
	return steps, from, nil
}

// scanShard does the work of scanAround for one shard. known is its last restore point up to m.At.
func (a *Archive) scanShard(ctx context.Context, g *group, m *Moment, ms int64, known restorePoint, from map[uint32]uint64, steps map[uint32][]Step) error {
	for {
		cut, seen, later := known.index, known.at, false
		writer := uint64(endless) // the term of the file with the first restore point after m.At
		var beyond []termRun      // the entries after that point with timestamps before m.At
		var accepted uint64       // the last of them
		var lastTerm uint64       // of the last entry read
		past := false             // a restore point after the window was read
		var found []Step
		err := a.walk(ctx, g, from[g.id]+1, m.terms[g.id], func(r archive.Record) error {
			if r.At != 0 {
				if r.At <= m.At {
					cut, seen = max(cut, r.Index), max(seen, r.At)
				} else if !later {
					later, writer = true, a.reading.Term
				}
				// A follower's restore point does not show that the next entries are later.
				if past = past || r.At > m.At+ms; past && lastTerm >= a.reading.Term {
					return errStopWalk
				}
				return nil
			}
			at, err := timestamp(r)
			if err != nil {
				return err
			}
			if past && at > m.At+ms {
				return errStopWalk
			}
			lastTerm = r.Term
			// Between two restore points, only the entry's own timestamp is available. An entry
			// with exactly the requested millisecond is excluded, because it may be some
			// microseconds too late.
			//
			// A later restore point does not exclude entries of an earlier term, because its writer
			// may have been a lagging follower.
			if r.Term < writer && r.Index == max(cut, accepted)+1 && at < m.At {
				if later {
					beyond, accepted = appendEntry(beyond, r), r.Index
				} else {
					cut++
				}
			}
			if len(r.Data) == 0 {
				m.empty[entryRef{g.id, r.Index}] = true
			}
			more, err := Steps(r)
			found = append(found, more...)
			return err
		})
		var missing *Gap
		if errors.As(err, &missing) && missing.To != 0 && missing.To <= known.index {
			from[g.id] = missing.To // The gap precedes the restore point, so scan from its end.
			continue
		}
		switch {
		case err != nil && missing == nil:
			return err
		// The requested time is inside the gap.
		case missing != nil && !later && seen < m.At && !m.Ended[g.id] && !retired(m.shards, g.id):
			missing.Before = seen
			return missing
		}
		for _, run := range beyond {
			if slow, err := a.slowClock(ctx, g, run.term); err != nil {
				return err
			} else if slow {
				break
			}
			cut = max(cut, run.last)
		}
		m.Cut[g.id], steps[g.id] = cut, found
		return nil
	}
}
