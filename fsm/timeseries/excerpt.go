package timeseries

import (
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
)

// A new sample changes only the newest buckets of a destination. If that is in another shard, a
// transaction therefore gets its newest samples instead of its whole history.

// Newest returns a series with the same settings and the n newest samples, or nil if s has no others.
func (s *Series) Newest(n int) keyspace.Object {
	var kept []Sample
	(&reader{series: s}).walk(0, MaxTime, true, false, func(x Sample) bool {
		kept = append(kept, x)
		return len(kept) <= n
	})
	if len(kept) <= n {
		return nil
	}
	excerpt := New(s.Config())
	for _, x := range slices.Backward(kept[:n]) {
		excerpt.Put(x)
	}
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
