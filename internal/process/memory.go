package process

import (
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/quorate/quorate/internal/ticks"
)

// The collector lets garbage grow before it runs (garbage.go), which
// is what makes it cheap under load, and the runtime keeps that room long after
// the load has ended. So once little is allocated any more, the room goes back to
// the system: a full collection, and pages that have to be faulted in again
// when load returns, while there is time for both.

// quietSeconds is how long little must have been allocated: a load with short
// breaks keeps its room.
const quietSeconds = 20

// startSeconds is how long it must have been for the program's own pages: a start is over then, or a load.
const startSeconds = 3

// quietBytes is how much a node allocates in a second at the most while little happens: a few
// hundred writes. It doesn't depend on the data: the more there is, the longer all of it is
// looked through, which clients of any number notice.
const quietBytes = 1 << 20

// loadingPercent is how much garbage may gather while a file is loaded, against the data:
// nearly all that is allocated then is data, so the collector would look through all of
// it again and again to find nothing.
const loadingPercent = 400

// loader says what a node is loading.
type loader interface {
	Loading() bool      // anything
	LoadingFiles() bool // a file, and not the log behind it
}

// easeLoading lets the collector rest while files are loaded, until stop closes. What
// comes out of the log afterwards is garbage in large part, beside data that grows too fast for
// the garbageBudget.
func easeLoading(l loader, stop <-chan struct{}) {
	if !tuned() {
		return
	}
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for percent := 0; l.Loading(); {
		want := 50
		if l.LoadingFiles() {
			want = loadingPercent
		}
		if want != percent {
			debug.SetGCPercent(want)
			percent = want
		}
		select {
		case <-stop:
			return
		case <-t.C:
		}
	}
}

// tuned reports whether it is up to this process when it collects garbage.
func tuned() bool { return os.Getenv("GOGC") == "" }

// ReturnMemory adjusts the collector after each collection and once a second, until stop closes.
func ReturnMemory(l loader, stop <-chan struct{}) {
	easeLoading(l, stop)
	h, budget, collected := heapWatch{patience: quietSeconds}, garbageBudget{}, afterCollection()
	for second := ticks.After(time.Second); ; {
		select {
		case <-stop:
			return
		case <-collected:
			collected, budget.early = afterCollection(), rand.Float64()/4
			budget.adjust(readHeap())
			continue
		case <-second:
			second = ticks.After(time.Second)
		}
		now := readHeap()
		if budget.adjust(now); h.second(now.allocated, now.live, now.held) {
			debug.FreeOSMemory()
			returnProgram() // the collector has been all over it
		} else if budget.exceeded(now) {
			debug.FreeOSMemory()
		} else if budget.spent(now) {
			runtime.GC()
		} else if h.quiet == startSeconds {
			returnProgram()
		}
	}
}

// heapWatch decides when room goes back.
type heapWatch struct {
	patience int    // seconds of quiet
	last     uint64 // bytes allocated since the start, a second ago
	returned uint64 // and when room was last given back
	quiet    int    // seconds
}

// second gets once a second how many bytes were allocated since the start, how many
// the last collection left, and how many the process holds. It reports whether
// it is time to give room back: little happens, there is much of it, and enough
// has happened since the last time.
func (h *heapWatch) second(allocated, live, held uint64) bool {
	some := min(16<<20, 2<<20+live/4) // more often where a collection costs nothing, or an idle process would grow by as much
	h.quiet++
	if allocated-h.last > quietBytes {
		h.quiet = 0
	}
	h.last = allocated
	if h.quiet < h.patience || held < live+live/4+some || allocated-h.returned < some {
		return false
	}
	h.returned = allocated
	return true
}
