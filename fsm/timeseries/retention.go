package timeseries

import "slices"

// This file implements RETENTION: a sample expires once it is more than that period older than the
// newest one. A compaction rule may still need expired samples to aggregate a time bucket, so it
// keeps a summary of the freed ones, its carry (carry.go).
//
// Reads hide a sample as soon as it has expired, but writes free only whole chunks. Removing each
// sample at once would rewrite the first chunk on every write.

// cutoff returns the earliest time that has not expired.
func (s *Series) cutoff() int64 {
	if s.config.Retention == 0 {
		return 0
	}
	return max(s.tail.last.Time-s.config.Retention, 0)
}

// Expired reports whether a time is beyond the retention.
func (s *Series) Expired(t int64) bool { return t < s.cutoff() }

// needed returns the earliest time that reads or rules need. Without a carry, a rule needs the whole
// of each bucket that can still change.
func (s *Series) needed() int64 {
	cutoff := s.cutoff()
	t := cutoff
	for _, r := range s.config.Links.Rules {
		if r.Aggregator == aggTWA { // A late sample also changes the bucket of its predecessor.
			t = min(t, s.precede(r.start(s.precede(cutoff))))
		} else {
			t = min(t, r.start(cutoff))
		}
	}
	return t
}

// precede returns a time that is not after the last sample before t. It decodes no chunk.
func (s *Series) precede(t int64) int64 {
	switch _, n := s.overlapping(0, t-1); {
	case n == 0:
		return t
	case s.chunk(n-1).last.Time < t:
		return s.chunk(n - 1).last.Time
	default:
		return s.chunk(n - 1).start
	}
}

// Trim frees the chunks that have expired. It keeps one earlier sample for time-weighted averages.
func (d Dialect) Trim(s *Series) {
	n, t := 0, s.cutoff()
	if d.earlier || slices.ContainsFunc(s.config.Links.Rules, s.provisional) {
		t = s.needed()
	}
	for n < len(s.sealed) && s.chunk(n+1).start < t {
		n++
	}
	if n > 0 {
		until := s.sealed[n-1].last.Time
		for i, r := range s.config.Links.Rules {
			if c := d.compaction(r, s, nil); !d.earlier {
				s.setCarry(i, c.carryUntil(until))
			}
		}
		s.intact = max(s.intact, until+1)
		s.replace(0, n, nil)
	}
	s.dropCarries(s.outlived)
}

// purge removes the expired samples that no rule needs, before a change could reveal them. It returns
// the time of the last one, or zero. Carries that end before that time are no longer valid.
func (s *Series) purge() int64 {
	newest, found := (&reader{series: s}).seek(0, s.needed()-1, true)
	if found {
		s.intact = max(s.intact, newest.Time+1)
		s.remove(0, newest.Time)
	}
	return newest.Time
}
