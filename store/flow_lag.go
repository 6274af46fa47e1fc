package store

import (
	"sync"
	"time"
)

// A follower's lag is the age of the oldest entry that it has not stored. The leader samples the
// end of its log, at intervals that grow with the lag, so a few hundred samples cover hours.
//
// Timing one entry after another, as type progress does, shows a growing lag only in ever longer
// steps.

const (
	// lagResolution is the number of samples in a period as long as the lag.
	lagResolution = 32
	// notableLag is the lag from which further growth is more than a burst of writes.
	notableLag = 2 * time.Second
	// trendPeriod is the shortest time between two lags that are compared.
	trendPeriod = time.Second
)

// lagSample is the last entry of the leader's log at some time.
type lagSample struct {
	index uint64
	at    time.Time
}

// flowLag tracks the lag of one follower. It is safe for concurrent use.
type flowLag struct {
	mu      sync.Mutex
	waiting []lagSample // Those that the follower has not stored, oldest first.

	// The trend counts only when the follower stores entries, because one that stands still is not
	// slow.
	compared time.Time
	before   time.Duration // The lag at that time.
	growing  bool
}

// measure returns the lag, given the last entries of the leader and the follower. Call it
// regularly.
func (l *flowLag) measure(last, stored uint64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if stored >= last {
		l.waiting, l.before, l.growing = l.waiting[:0], 0, false
		return 0
	}
	now := time.Now()
	if len(l.waiting) > 0 && l.waiting[0].index <= stored && now.Sub(l.compared) >= trendPeriod {
		lag := now.Sub(l.waiting[0].at)
		l.compared, l.before, l.growing = now, lag, l.before >= notableLag && lag > l.before
	}
	for len(l.waiting) > 0 && l.waiting[0].index <= stored {
		l.waiting = l.waiting[1:]
	}
	if n := len(l.waiting); n == 0 ||
		l.waiting[n-1].index < last && now.Sub(l.waiting[n-1].at) > now.Sub(l.waiting[0].at)/lagResolution {
		l.waiting = append(l.waiting, lagSample{last, now})
	}
	return now.Sub(l.waiting[0].at)
}

// grows reports whether the follower keeps falling further behind.
func (l *flowLag) grows() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.growing
}
