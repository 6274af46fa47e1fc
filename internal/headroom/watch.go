package headroom

import (
	"math"
	"time"
)

// This file follows the process's memory limits (ulimit -v and cgroups), which can change while it
// runs, for example if its container is resized. The server derives its own limits from Capacity,
// and recomputes them after a change (server/sizing.go).

// startSize and startResident are the bytes that the process has before it loads any data.
var startSize, startResident = pages()

// Capacity returns how many bytes the process could allocate under the current limits if it had
// just started.
func Capacity() int64 {
	bytes, l := int64(math.MaxInt64), process.limits.Load()
	if l.addresses > 0 {
		bytes = l.addresses - startSize
	}
	if l.memory > 0 {
		bytes = min(bytes, l.memory-startResident)
	}
	return max(bytes, 0)
}

// Watch reads the limits every second until stop is closed, and calls changed after they have
// changed. The kernel sends no notification for that.
func Watch(stop <-chan struct{}, changed func()) {
	known := *process.limits.Load()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-stop:
			return
		case <-tick:
		}
		l, ok := readLimits()
		if !ok {
			continue
		}
		process.limit(l)
		if LimitHeap(); l != known {
			known = l
			changed()
		}
	}
}
