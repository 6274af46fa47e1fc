package store

import (
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestShareIsKeptUntilReached lets one of three equal shards evict, without seeing the others do so.
func TestShareIsKeptUntilReached(t *testing.T) {
	const limit, each, batch = 900, 1200, 400
	s, used, now := keptShare{}, int64(each), time.Now()
	evict := func() {
		l := fsm.MemoryLimit{Max: limit * used / (used + 2*each), Others: each}
		s.keep(&l, used, now)
		used = max(used-batch, l.Max)
	}
	for range 10 {
		evict()
	}
	if used != limit/3 {
		t.Errorf("the shard keeps %d bytes, want %d", used, limit/3)
	}
	now = now.Add(2 * evictEvery)
	if evict(); used >= limit/3 {
		t.Error("the shard does not continue when the others have not helped")
	}
}
