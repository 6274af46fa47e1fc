package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
)

// A keptShare is the limit down to which a shard evicts in the background while several shards cover a
// large deficit. It sees the others' evictions late. If it took a part of the remaining deficit with
// every entry, they would together evict far too much.
type keptShare struct {
	bytes int64
	until time.Time
}

// keep raises l.Max to the first share of a deficit, until evictEvery after the usage has reached it.
func (s *keptShare) keep(l *fsm.MemoryLimit, used int64, now time.Time) {
	if l.Others <= 2*l.Ahead {
		return
	}
	if now.After(s.until) {
		s.bytes = l.Max
	}
	if l.Max = max(l.Max, s.bytes); used > l.Max {
		s.until = now.Add(evictEvery)
	}
}
