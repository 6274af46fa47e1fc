package regions

import (
	"maps"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
)

// While slots move all the time, on either side, streams and rooms end sooner than rounds show that a part won't come. So a node remembers for a while which
// pieces it has dropped. One that it fetches again and again goes on without its bonds: else its slot would get no further until the moves end.

const (
	// mostDrops is how often that has to happen, within tangledFrom or longer. Once or twice it does when a leader or a link is lost.
	mostDrops = 3
	// dropsKept is for how long a piece is remembered that doesn't come again.
	dropsKept = 10 * time.Second
)

type pieceName struct {
	slot  uint16
	stamp stamp.Stamp
}

// wait is how long a piece has waited in rooms.
type wait struct {
	first, dropped time.Time
	drops          int
}

func (w wait) inVain() bool { return w.drops >= mostDrops && time.Since(w.first) > tangledFrom }

// droppedPieces are those of a node. The zero value has none. Safe for concurrent use.
type droppedPieces struct {
	mu    sync.Mutex
	all   map[pieceName]wait
	swept time.Time
}

// note notes that a piece is dropped.
func (d *droppedPieces) note(name pieceName, w wait) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if d.all == nil {
		d.all = map[pieceName]wait{}
	}
	if now.Sub(d.swept) > dropsKept {
		maps.DeleteFunc(d.all, func(_ pieceName, old wait) bool { return now.Sub(old.dropped) > dropsKept })
		d.swept = now
	}
	d.all[name] = wait{w.first, now, w.drops + 1}
}

// of returns the wait of a piece that comes now.
func (d *droppedPieces) of(name pieceName, now time.Time) wait {
	d.mu.Lock()
	defer d.mu.Unlock()
	if w, known := d.all[name]; known && now.Sub(w.dropped) <= dropsKept {
		return w
	}
	return wait{first: now}
}
