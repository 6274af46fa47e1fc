package moment

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file verifies a log archive without restoring it. A shard can be restored at the times for
// which it has a base (a snapshot) and an unbroken log after that base. The archive's restorable
// periods, or spans, are those that all shards with slots have in common.

// Report is the result of [Archive.Check].
type Report struct {
	Groups   []GroupReport
	Spans    []Span // the restorable periods, oldest first
	Bytes    int64
	Unsound  []string // files that can't be used, and why
	Locked   int      // files that the identities do not open
	Problems []error  // other damage
}

// GroupReport describes the archived data of one shard.
type GroupReport struct {
	ID          uint32
	Bases, Logs int
	Bytes       int64
	First, Last uint64 // range of archived entries; both 0 if there are none
	Gaps        []Gap
	Ended       bool // the shard no longer owns slots

	spans []Span
	runs  []run        // for each span
	last  restorePoint // the last restore point
}

// run is an unbroken range of entries.
type run struct{ first, last uint64 }

// Span is an inclusive range of times, in Unix ms.
type Span struct{ From, To int64 }

// Check reads and decodes all bases and log files, and reports the restorable periods and any
// damage.
func (a *Archive) Check(ctx context.Context) (*Report, error) {
	r := &Report{Bytes: a.size()}
	a.o.Progress.Begin("verify", r.Bytes)
	for _, g := range a.groups {
		for _, f := range g.bases {
			if a.excluded[f.name] != nil {
				continue
			}
			if err := a.checkBase(ctx, f); err != nil && !errors.Is(err, errAgain) {
				return nil, err
			}
		}
		of := GroupReport{ID: g.id, Bases: len(g.bases), Logs: len(g.logs)}
		for _, f := range append(slices.Clone(g.bases), g.logs...) {
			of.Bytes += f.size
		}
		if err := retry(func() error { return a.checkLogs(ctx, g, &of) }); err != nil {
			return nil, err
		}
		for _, f := range g.logs { // those whose entries a later leader has repeated
			if (f.read || !f.whole) && a.excluded[f.name] == nil {
				points, err := a.pointsOf(ctx, f)
				if err == nil {
					a.extendSpans(g, &of, points)
				} else if !errors.Is(err, errAgain) {
					return nil, err
				}
			}
		}
		r.Groups = append(r.Groups, of)
	}
	if err := a.conclude(ctx, r); err != nil {
		return nil, err
	}
	if err := a.confirmSpans(ctx, r); err != nil {
		return nil, err
	}
	for name, why := range a.excluded {
		if needsKey(why) {
			r.Locked++
		} else {
			r.Unsound = append(r.Unsound, name+": "+why.Error())
		}
	}
	slices.Sort(r.Unsound)
	return r, nil
}

// conclude finds the spans of the whole archive, and what is missing from it.
func (a *Archive) conclude(ctx context.Context, r *Report) error {
	sets := a.shardSets()
	current := archive.ShardsAt(sets, endless)
	newest, latest := int64(0), restorePoint{}
	for i, g := range a.groups {
		if last := r.Groups[i].last; last.at != 0 {
			newest = max(newest, a.until(g, last))
			if last.at > latest.at {
				latest = last
			}
		}
	}
	all, first := []Span{{0, newest}}, int64(endless)
	for i, g := range a.groups {
		of := &r.Groups[i]
		spans, end := slices.Clone(of.spans), int64(0)
		if len(spans) > 0 {
			first = min(first, spans[0].From)
			if of.First == 1 {
				spans[0].From = 0
			}
			if last := &spans[len(spans)-1]; last.To == of.last.at {
				last.To = a.reach(g, of.last, newest)
			} else if !retired(current, g.id) {
				r.Problems = append(r.Problems, fmt.Errorf("shard %d has no usable base for its newest entries%s", g.id, a.causes(g)))
			}
			end = a.reach(g, of.last, newest)
		} else if !retired(current, g.id) {
			r.Problems = append(r.Problems, a.unusable(g))
		}
		if len(sets) > 0 {
			of.Ended = retired(current, g.id)
		}
		if of.Ended {
			if len(sets) > 0 {
				end = retiredSince(sets, g.id)
			}
			spans = openEnded(spans, end)
		} else if of.last.at != 0 && a.lostTail(g, of.last) != nil {
			// After a change of primary, an earlier restore point may have a later entry.
			highest, _, err := a.at(ctx, g, endless)
			if err != nil {
				return err
			}
			r.Problems = append(r.Problems, a.lostTail(g, highest))
		}
		all = intersect(all, spans)
	}
	for i, set := range sets {
		if a.missingShards(set) != nil {
			from, to := set.Since, int64(endless)
			if i+1 < len(sets) {
				to = sets[i+1].Since
			}
			if i == 0 {
				from = 0
			}
			if rest := intersect(all, []Span{{0, from - 1}, {to, endless}}); !slices.Equal(rest, all) {
				// A removed shard expires before the files that name it. lostFiles reports a loss.
				set.IDs = slices.DeleteFunc(slices.Clone(set.IDs), func(id uint32) bool { return retired(current, id) })
				all, r.Problems = rest, append(r.Problems, a.missingShards(set))
			}
		}
	}
	r.Spans = intersect(all, []Span{{first, endless}})
	if latest.at != 0 && a.checkpointErr == nil {
		r.Problems = append(r.Problems, a.lostCheckpoint(latest))
	}
	files, err := a.lostFiles(ctx)
	labels, err2 := a.checkLabels(ctx)
	r.Problems = slices.DeleteFunc(slices.Concat(r.Problems, files, labels, []error{a.aboutErr}), func(err error) bool { return err == nil })
	return errors.Join(err, err2)
}

// openEnded returns the union of spans and all times starting at from.
func openEnded(spans []Span, from int64) []Span {
	for i, s := range spans {
		if s.To >= from {
			return append(spans[:i], Span{min(s.From, from), endless})
		}
	}
	return append(spans, Span{from, endless})
}

// checkLabels returns an error for each file whose label is missing or damaged. A restore does not
// need labels, but the checks without a key do.
func (a *Archive) checkLabels(ctx context.Context) (lost []error, err error) {
	for _, g := range a.groups {
		for _, f := range slices.Concat(g.bases, g.logs) {
			_, listed := a.files[archive.LabelPrefix+f.name]
			if f.header == nil || f.Kind == archive.Base && !listed { // a base gets its label later
				continue
			}
			if _, err := archive.ReadLabel(ctx, a.place, f.name); archive.IsLost(err) {
				lost = append(lost, fmt.Errorf("%s: %w", f.name, err))
			} else if err != nil {
				return nil, err
			}
		}
	}
	return lost, nil
}

// shardSets returns the changes in the shards that own slots, from the headers of all files read.
func (a *Archive) shardSets() (sets []archive.ShardSet) {
	for _, g := range a.groups {
		for _, f := range g.logs {
			if f.header != nil {
				sets = append(sets, f.header.Shards...)
			}
		}
	}
	slices.SortFunc(sets, func(a, b archive.ShardSet) int { return cmp.Compare(a.Since, b.Since) })
	return slices.CompactFunc(sets, func(a, b archive.ShardSet) bool { return slices.Equal(a.IDs, b.IDs) })
}

// retiredSince returns the time from which no set has a shard.
func retiredSince(sets []archive.ShardSet, shard uint32) (since int64) {
	for i := 1; i < len(sets); i++ {
		if !retired(sets[i-1], shard) {
			since = sets[i].Since
		}
	}
	return since
}

// checkBase decodes every value of a base.
func (a *Archive) checkBase(ctx context.Context, f *file) error {
	c, err := a.open(ctx, f)
	if err != nil {
		return err
	}
	z, err := zstd.NewReader(c, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return errors.Join(err, c.body.Close())
	}
	defer z.Close()
	d := rdb.NewDecoder(bufio.NewReaderSize(z, 1<<20))
	limits := keyspace.DefaultLimits()
	d.Limits, d.Own = &limits, "quorate-"
	for err == nil && ctx.Err() == nil {
		_, err = d.Next()
	}
	if errors.Is(err, io.EOF) {
		_, err = io.Copy(io.Discard, z) // Read to the end to verify zstd's checksum.
	}
	return a.finishRead(ctx, f, c, err)
}

// checkLogs reads a shard's entries in the same order as a restore, and records its spans and gaps.
func (a *Archive) checkLogs(ctx context.Context, g *group, of *GroupReport) error {
	of.First, of.Last, of.Gaps, of.spans, of.runs, of.Ended, of.last = 0, 0, nil, nil, nil, false, restorePoint{}
	if len(g.logs) == 0 {
		return nil
	}
	for next := g.logs[0].Index; ; {
		start, span := next, Span{}
		err := a.walk(ctx, g, next, endless, func(r archive.Record) error {
			if r.At == 0 {
				if of.First == 0 {
					of.First = r.Index
				}
				next, of.Last = r.Index+1, max(of.Last, r.Index)
				steps, err := Steps(r)
				for _, s := range steps {
					of.Ended = servesNothingAfter(s, of.Ended)
				}
				return err
			}
			if r.At >= of.last.at {
				of.last = restorePoint{r.At, r.Index, a.reading.Term, a.reading.Index, a.reading.header}
			}
			if span.From != 0 || start == 1 || a.hasBase(g, start, r.Index, a.reading.Term) {
				if span.From == 0 {
					span.From = r.At
				}
				span.To = max(span.To, r.At)
			}
			return nil
		})
		if span.From != 0 {
			of.spans, of.runs = append(of.spans, span), append(of.runs, run{start, next - 1})
		}
		var gap *Gap
		if !errors.As(err, &gap) {
			return err
		}
		if next = gap.To + 1; !of.Ended && !a.onlyLocked(g, gap) { // removing a shard resets its log
			of.Gaps = append(of.Gaps, *gap)
		}
	}
}

// extendSpans adds the restore points of a file whose entries a later leader has repeated.
func (a *Archive) extendSpans(g *group, of *GroupReport, points []restorePoint) {
	for i, r := range of.runs {
		for _, s := range points {
			inRun := s.first >= r.first && s.index <= r.last
			if inRun && s.at < of.spans[i].From && (r.first == 1 || a.hasBase(g, r.first, s.index, s.term)) {
				of.spans[i].From = s.at
			}
		}
	}
}

// hasBase reports whether a restore point of a term has a sound base that the entries from start on
// continue.
func (a *Archive) hasBase(g *group, start, index, term uint64) bool {
	return slices.ContainsFunc(g.bases, func(f *file) bool {
		return a.excluded[f.name] == nil && f.Index+1 >= start && f.Index <= index && f.Term <= term
	})
}

// onlyLocked reports whether the file with the end of a gap is there, but needs another key.
func (a *Archive) onlyLocked(g *group, gap *Gap) bool {
	return slices.ContainsFunc(g.logs, func(f *file) bool {
		return needsKey(a.excluded[f.name]) && f.Index <= gap.To && (f.next == nil || f.next.Index > gap.To)
	})
}

// intersect returns the periods that both lists cover, oldest first.
func intersect(a, b []Span) (all []Span) {
	for _, s := range a {
		for _, o := range b {
			if c := (Span{max(s.From, o.From), min(s.To, o.To)}); c.From <= c.To {
				all = append(all, c)
			}
		}
	}
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	return all
}
