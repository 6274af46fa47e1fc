package timeseries

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// This file implements GROUPBY ... REDUCE for TS.MRANGE and TS.MREVRANGE, which combines all series
// with the same value of a label into one, such as their sum at each time.
//
// GROUPBY needs memory for its result, not for its input. Each shard reduces its series one by one,
// in the order of their keys, and sends the states of each group as the rows of the group's first
// series. The client's node combines them. A state is a packed summary of the values at one time,
// such as their count and sum. Below the feature level rules.SeriesAsInRedis (the earlier dialect),
// shards send all samples instead.

// stateWidth is the number of values in which pack stores a summary.
const stateWidth = 3

// A reduction has the state of a reducer for each time in a group.
type reduction struct {
	reducer Aggregator
	states  Rows          // In the order in which the times first occurred.
	index   map[int64]int // The position of each time.
}

func newReduction(a Aggregator) *reduction { return &reduction{reducer: a, index: map[int64]int{}} }

// pack stores the fields of a summary that the reducer needs.
func (r *reduction) pack(state []float64, s *summary) {
	switch state[0] = float64(s.count); r.reducer {
	case aggMin, aggMax, aggRange:
		state[1], state[2] = s.min, s.max
	case aggCount, aggCountNaN, aggCountAll:
		state[1] = float64(s.nans)
	default:
		state[1], state[2] = s.sum, s.deviations
	}
}

// unpack reverses pack.
func (r *reduction) unpack(s *summary, state []float64) {
	switch s.count = int64(state[0]); r.reducer {
	case aggMin, aggMax, aggRange:
		s.min, s.max = state[1], state[2]
	case aggCount, aggCountNaN, aggCountAll:
		s.nans = int64(state[1])
	default:
		s.sum, s.deviations = state[1], state[2]
	}
}

// find returns the position of a time, which it adds if necessary. guess saves the lookup if the
// series have the same times.
func (r *reduction) find(t int64, guess int) int {
	if guess < len(r.states.times) && r.states.times[guess] == t {
		return guess
	}
	at, found := r.index[t]
	if !found {
		at = len(r.states.times)
		r.index[t], r.states.times = at, append(r.states.times, t)
		r.states.values = append(r.states.values, make([]float64, stateWidth)...)
	}
	return at
}

// add includes the samples of a series, or the states of another reduction. It returns the number
// of new times.
func (r *reduction) add(rows Rows) int {
	before, at := len(r.index), -1
	for i, t := range rows.times {
		at = r.find(t, at+1)
		state, sum := r.states.values[at*stateWidth:], summary{}
		if r.unpack(&sum, state); len(rows.values) == stateWidth*len(rows.times) {
			var other summary
			r.unpack(&other, rows.values[i*stateWidth:])
			sum.merge(&other)
		} else {
			sum.add(Sample{t, rows.values[i]})
		}
		r.pack(state, &sum)
	}
	return len(r.index) - before
}

// finish returns the rows of the reply.
func (r *reduction) finish(q *Range) (rows Rows) {
	times := r.states.times
	if slices.Sort(times); q.reverse {
		slices.Reverse(times)
	}
	for _, t := range times[:min(int64(len(times)), q.count)] {
		var sum summary
		if r.unpack(&sum, r.states.values[r.index[t]*stateWidth:]); sum.count == 0 {
			sum.sum = math.NaN()
		}
		rows.add(Sample{t, sum.value(r.reducer)})
	}
	return rows
}

// reduces reports whether shards send states instead of samples.
func (q *Query) reduces() bool { return q.groupBy != "" && !q.span.dialect.earlier }

// reduceMatches evaluates a shard's matching series for a query that reduces. It calls next before
// each series, with the number of values read so far, and stops if that fails. This lets the caller
// pause or limit a long query. It returns the final number.
func (q *Query) reduceMatches(matches []Match, next func(read int64) error) (all []Result, read int64, _ error) {
	group := func(m Match) string { return valueOf(m.series.Labels(), q.groupBy) }
	slices.SortFunc(matches, func(a, b Match) int {
		return cmp.Or(strings.Compare(group(a), group(b)), strings.Compare(a.key, b.key))
	})
	var r *reduction
	var rows Rows
	first, output := 0, FullBudget
	for i, m := range matches {
		if err := next(read); err != nil {
			return nil, read, err
		}
		if all = append(all, Result{Key: m.key, group: group(m)}); all[i].group == "" {
			continue // It lacks the label, and is listed only for the ACL check of its key.
		}
		if r == nil || all[i].group != all[first].group {
			r, first = newReduction(q.reducer), i
		}
		input := FullBudget
		q.span.read(&rows, m.series.withBucket(q.openBucket(m)), &input)
		if read += int64(FullBudget - input); input < 0 {
			return nil, read, q.span.tooLarge()
		}
		// The states are rebuilt when they grow, so they exist twice.
		if added := r.add(rows); !output.spend(added) || !q.span.hold(2*8*(1+stateWidth)*added, &output) {
			return nil, read, q.span.tooLarge()
		}
		all[first].rows = r.states
	}
	return all, read, nil
}

// groups reduces the series that have the label of GROUPBY.
func (q *Query) groups(all []Result) (groups []Result) {
	all = slices.DeleteFunc(all, func(r Result) bool { return r.group == "" })
	slices.SortStableFunc(all, func(a, b Result) int { return strings.Compare(a.group, b.group) })
	for len(all) > 0 {
		g, r := Result{Key: q.groupBy + "=" + all[0].group, group: all[0].group}, newReduction(q.reducer)
		for ; len(all) > 0 && all[0].group == g.group; all = all[1:] {
			g.sources = append(g.sources, all[0].Key)
			r.add(all[0].rows)
		}
		g.rows = r.finish(&q.span)
		groups = append(groups, g)
	}
	return groups
}
