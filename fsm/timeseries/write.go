package timeseries

import (
	"cmp"
	"math"
	"slices"
)

// This file changes the samples of a time series, for commands such as TS.ADD and TS.DEL. New
// samples are appended to the last compressed chunk (tail). A change to older ones rebuilds their
// chunks. It may also invalidate a carry: the summary of earlier samples that a compaction rule
// (TS.CREATERULE) keeps for an unfinished interval (carry.go).

// Resolve applies retention, IGNORE and the duplicate policy to a new sample, without changing the
// series. It returns the sample to Put, or the one that makes it unnecessary. override may be zero.
func (d Dialect) Resolve(s *Series, in Sample, override Policy) (_ Sample, put bool, err error) {
	last, exists := s.Last()
	policy := cmp.Or(override, s.config.Policy)
	switch {
	case !exists:
		return in, true, nil
	case in.Time < s.cutoff():
		return in, false, errTooOld
	case policy == KeepLast && (!d.earlier || s.config.Policy == KeepLast) && s.config.ignores(last, in):
		return last, false, nil
	}
	if old, found := s.at(in.Time); found {
		in.Value, err = d.merge(policy, old.Value, in.Value)
	}
	return in, err == nil, err
}

func (c *Config) ignores(last, in Sample) bool {
	return c.Links.Source == nil && (c.IgnoreTime > 0 || c.IgnoreValue > 0) &&
		in.Time >= last.Time && in.Time-last.Time <= c.IgnoreTime && math.Abs(in.Value-last.Value) <= c.IgnoreValue
}

func (s *Series) at(t int64) (sample Sample, found bool) {
	if last, exists := s.Last(); t >= last.Time {
		return last, exists && t == last.Time
	}
	s.scan(t, t, func(x Sample) bool {
		sample, found = x, true
		return false
	})
	return sample, found
}

// Put inserts or overwrites a sample. Trim must follow, after any compaction.
func (s *Series) Put(in Sample) {
	switch last, exists := s.Last(); {
	case !exists || in.Time > last.Time:
		if s.tail.count == chunkSamples {
			s.seal()
		}
		s.tail.append(in)
	case in.Time == last.Time:
		s.changing(in.Time, in.Time)
		s.tail.setLast(in)
	default:
		s.changing(in.Time, in.Time)
		i, _ := s.overlapping(in.Time, MaxTime)
		all := s.chunk(i).samples(nil)
		s.replace(i, i+1, slices.Replace(all, position(all, in.Time), position(all, in.Time+1), in))
	}
}

// Delete removes the samples in a range, and returns the times of the first and the last of them.
func (s *Series) Delete(from, to int64) (first, last int64) {
	s.changing(from, to)
	purged := s.purge()
	r := reader{series: s}
	oldest, _ := r.seek(from, to, false)
	newest, _ := r.seek(from, to, true)
	s.remove(from, to)
	s.dropCarries(func(r Rule) bool {
		return r.carry.until < purged || s.tail.count == 0 || r.carry.until > s.tail.last.Time
	})
	return oldest.Time, newest.Time
}

func (s *Series) remove(from, to int64) {
	if i, j := s.overlapping(from, to); i < j {
		before, after := s.chunk(i).samples(nil), s.chunk(j-1).samples(nil)
		s.replace(i, j, append(before[:position(before, from)], after[position(after, to+1):]...))
	}
}
