package regions

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
)

// REGIONS shows how far each region lags behind. A shard replicates from each source shard of
// another region through a stream of changes (deltas), which restarts whenever slots move.
//
// To report its lag, a shard needs the time up to which it has all of a source's writes. A stream
// normally learns that time when it has caught up and its buffered deltas are applied. During
// continuous slot migration, streams may always restart before then, so the lag would be unknown
// although the shard makes progress. A node therefore remembers where each source's log ended at
// various times. A new stream looks up the time for its starting index.
//
// The timestamps of deltas would need no such history, but they come from another region's clock,
// which may be far off.

const (
	// endsEvery is the interval between samples, and maxEnds the number of samples kept per log.
	endsEvery, maxEnds = 250 * time.Millisecond, 256
	// endsKept is how long a log is remembered after its last sample.
	endsKept = endsEvery * maxEnds
)

// logName identifies the log of a source shard, for as long as its slots and the membership stay
// the same.
type logName struct {
	view, since uint64
	life        stamp.Life
}

// A logEnd is a sample: all writes that the shard had acknowledged at the time are at or before
// index.
type logEnd struct {
	index uint64
	at    time.Time
}

// logEnds holds a node's samples. The zero value is empty. Safe for concurrent use.
type logEnds struct {
	mu    sync.Mutex
	all   map[logName][]logEnd // the oldest first; never empty
	swept time.Time
}

// note records a sample.
func (l *logEnds) note(name logName, end logEnd) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[logName][]logEnd{}
	}
	if end.at.Sub(l.swept) > endsKept {
		maps.DeleteFunc(l.all, func(_ logName, old []logEnd) bool { return end.at.Sub(old[len(old)-1].at) > endsKept })
		l.swept = end.at
	}
	ends := l.all[name]
	switch n := len(ends); {
	case n > 0 && !end.at.After(ends[n-1].at): // Another local shard has recorded a newer sample.
	case n > 0 && end.index == ends[n-1].index, n > 1 && ends[n-1].at.Sub(ends[n-2].at) < endsEvery:
		ends[n-1] = end
	default:
		l.all[name] = append(ends[max(0, n+1-maxEnds):], end)
	}
}

// timeOf returns the latest time at which a log is known to have had no entries after index, or
// zero.
func (l *logEnds) timeOf(name logName, index uint64) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, end := range slices.Backward(l.all[name]) {
		if end.index <= index {
			return end.at
		}
	}
	return time.Time{}
}
