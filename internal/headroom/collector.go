package headroom

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
)

// The runtime's memory limit covers only its own memory. Keys, strings and vectors are outside the
// heap, so that limit must fall as they grow. Otherwise, the garbage of reads alone can fill a
// container that is half empty.

// LimitHeap sets the runtime's limit to what the process's limits leave for it, unless GOMEMLIMIT is
// set. Watch and Collect keep it current.
func LimitHeap() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit, reserve := Capacity()/4*3, process.reserve()
	if memory := process.limits.Load().memory; memory > 0 {
		limit = min(limit, max(memory-outsideHeap()-reserve/4*3, reserve))
	}
	// A change briefly stops all goroutines.
	if old := debug.SetMemoryLimit(-1); max(old-limit, limit-old) > reserve/16 {
		debug.SetMemoryLimit(limit)
	}
}

// outsideHeap returns the resident bytes that the runtime does not manage.
func outsideHeap() int64 {
	samples := [...]metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples[:])
	_, resident := pages()
	return max(resident-int64(samples[0].Value.Uint64()-samples[1].Value.Uint64()), 0)
}
