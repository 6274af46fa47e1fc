package headroom

import (
	"math"
	"sync"
	"time"
)

// This file follows the process's memory limits, which can change while it runs, for example if
// its container is resized. The server derives its own limits from Capacity, and recomputes them
// after a change (server/sizing.go).

// startSize and startResident are the bytes that the process has before it loads any data.
var startSize, startResident = pages()

// Limit returns the process's lowest memory limit in bytes.
func Limit() (int64, Source) { return process.limits.Load().lowest() }

// EffectiveLimit is like Limit, but lower if other processes leave less of the machine's memory.
func EffectiveLimit() int64 {
	bytes, _ := process.effective.Load().lowest()
	return bytes
}

// Configure sets a limit of the process's own, or removes it if bytes is zero. Only the process
// itself enforces it.
func Configure(bytes int64) {
	if configured.Swap(bytes) != bytes {
		refresh()
	}
}

// refreshing keeps an older reading of the limits from replacing a newer one.
var refreshing sync.Mutex

// refresh reads the limits, and keeps the old ones if that fails.
func refresh() {
	refreshing.Lock()
	defer refreshing.Unlock()
	if l, available, ok := readLimits(); ok {
		process.limit(l, reachable(available))
		LimitHeap()
	}
}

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

// NearLimit measures the process, and reports whether it has used three quarters of its Capacity.
func NearLimit() bool { return process.measure().remaining() < Capacity()/4 }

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
		refresh()
		if l := *process.limits.Load(); l != known {
			known = l
			changed()
		}
	}
}
