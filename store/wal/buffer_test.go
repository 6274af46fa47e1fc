package wal

import (
	"runtime"
	"testing"
)

// TestFullEntriesReuseBuffers makes several attempts, because a pool may drop its buffers.
func TestFullEntriesReuseBuffers(t *testing.T) {
	w, err := Open(t.TempDir(), Options{Sync: Never, SegmentBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for e := entry(1, 1, 512<<10); e.Index < 30; e.Index++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := w.Group(1).StoreLog(e); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc < uint64(len(e.Data)) {
			return
		}
	}
	t.Error("every entry of 1 MiB allocates a buffer")
}
