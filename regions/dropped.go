package regions

import (
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
)

// A region receives another's writes as streams of deltas, each a change to one slot. The deltas of
// a transaction share a tag, and wait in reorder buffers until all can be applied together. A
// stream that restarts drops its buffered deltas.
//
// During continuous slot migration in either region, streams and their reorder buffers can restart
// before they have established that the rest of a transaction will never arrive (release.go). A
// node therefore remembers the buffered deltas that it has recently dropped. A delta that keeps
// being dropped and fetched again loses its transaction tags and is applied alone. Otherwise its
// slot would make no progress until the migrations end.

const (
	// maxDrops is the number of drops after which a delta loses its tags, provided that it first
	// arrived more than starvationTimeout ago. A failover, a broken link or a change of key patterns
	// causes one or two drops.
	maxDrops = 3
	// dropRetention is how long a dropped delta is remembered if it does not arrive again.
	dropRetention = 10 * time.Second
)

type deltaID struct {
	slot  uint16
	stamp stamp.Stamp
}

// waitHistory records when a delta was first buffered, and when and how often it was dropped.
type waitHistory struct {
	first, dropped time.Time
	drops          int
}

func (w waitHistory) starved() bool {
	return w.drops >= maxDrops && time.Since(w.first) > starvationTimeout
}

// droppedDeltas holds the histories of a node's dropped deltas. The zero value is empty. Safe for
// concurrent use.
type droppedDeltas struct {
	mu    sync.Mutex
	all   map[deltaID]waitHistory
	swept time.Time
}

// note records that a delta was dropped.
func (d *droppedDeltas) note(name deltaID, w waitHistory) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if d.all == nil {
		d.all = map[deltaID]waitHistory{}
	}
	if now.Sub(d.swept) > dropRetention {
		maps.DeleteFunc(d.all, func(_ deltaID, old waitHistory) bool { return now.Sub(old.dropped) > dropRetention })
		d.swept = now
	}
	d.all[name] = waitHistory{w.first, now, w.drops + 1}
}

// of returns the history of an arriving delta, which starts now unless it was dropped recently.
func (d *droppedDeltas) of(name deltaID, now time.Time) waitHistory {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w, known := d.all[name]; known && now.Sub(w.dropped) <= dropRetention {
		return w
	}
	return waitHistory{first: now}
}
