package timeseries

import (
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A compaction rule (TS.CREATERULE) writes one sample for each time bucket of a series to a
// destination series. This file builds excerpts: partial copies of a destination for cross-shard
// transactions.
//
// A new sample changes only the buckets around it. If a destination is in another shard, a
// transaction therefore gets its samples from there on, instead of its whole history.

// Since returns a series with the same settings that covers t. It returns nil if that needs all
// samples, or so many that the transaction had better run at this series' shard.
func (s *Series) Since(t int64) keyspace.Object {
	const mostChunks = 8
	if i, j := s.overlapping(t, MaxTime); j-i > mostChunks {
		return nil
	}
	first, found := (&reader{series: s}).seek(0, t, true)
	if !found || first.Time == s.chunk(0).start {
		return nil
	}
	excerpt := New(s.Config())
	s.scan(first.Time, MaxTime, func(x Sample) bool {
		excerpt.Put(x)
		return true
	})
	return excerpt
}

// Covers reports whether an excerpt has all samples of its original from t on. s may be nil.
func (s *Series) Covers(t int64) bool { return s == nil || s.tail.count > 0 && s.chunk(0).start <= t }

// FirstChanged returns the earliest time of a destination that a sample at t can change. The sample
// must not have been put yet.
func (d Dialect) FirstChanged(r Rule, source *Series, t int64) int64 {
	c := d.compaction(r, source, nil)
	return r.start(slices.Min(append(c.neighbors(t, t), t, source.tail.last.Time)))
}
