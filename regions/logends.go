package regions

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
)

// A stream knows that it has brought all up to a time when the pieces that it had then are taken. While slots move all the time it may end before, again and
// again: the group gets on, seconds behind, and would never know up to when it has all. So a node remembers where the logs of other regions' groups have ended
// at which times. A stream that begins hears from which entry on it lacks something, and looks that up.
//
// The stamps of pieces would say it without a memory, but by the clock of another region, which may be an hour off.

const (
	// endsEvery is how far apart the times are that are remembered, and mostEnds how many of them for each log.
	endsEvery, mostEnds = 250 * time.Millisecond, 256
	// endsKept is for how long a log is remembered that isn't asked any more.
	endsKept = endsEvery * mostEnds
)

// logName names the log of a group of another region, while it has the same slots.
type logName struct {
	view, since uint64
	life        stamp.Life
}

// logEnd says that all that a group had acknowledged at a time is in its log up to an index.
type logEnd struct {
	index uint64
	at    time.Time
}

// logEnds are those that a node has heard. The zero value has none. Safe for concurrent use.
type logEnds struct {
	mu    sync.Mutex
	all   map[logName][]logEnd // the oldest first; never empty
	swept time.Time
}

// note remembers one.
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
	case n > 0 && !end.at.After(ends[n-1].at): // another group of this node has asked later
	case n > 0 && end.index == ends[n-1].index, n > 1 && ends[n-1].at.Sub(ends[n-2].at) < endsEvery:
		ends[n-1] = end
	default:
		l.all[name] = append(ends[max(0, n+1-mostEnds):], end)
	}
}

// timeOf returns the latest time at which a log is known to have had nothing behind an index, or zero.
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
