package keep

import (
	"slices"
	"sync"
	"time"
)

// This file collects the restore points of the log archive, with which a point-in-time restore
// translates the requested time into the last Raft entry to replay.

// A moment is a restore point: all entries up to index were committed at the time at.
type moment struct {
	at    time.Duration // relative to archiver.began, because the shared clock may not be known yet
	index uint64
}

// moments queues a shard's restore points, oldest first, until they are written to a log file.
// Followers collect them too: a primary that crashes loses those of its last seconds, and its
// successor needs restore points for these entries. It is safe for concurrent use.
//
// A restore point's index may be too low, as on a follower that learns of commits late, but never
// too high. Callers must therefore read the commit index before the time.
type moments struct {
	mu          sync.Mutex
	all         []moment
	minInterval time.Duration // between restore points; grows during a long archive outage
	last        moment
}

const (
	pollEvery   = 100 * time.Millisecond // between restore points
	idleEvery   = 30 * time.Second       // the same for an idle shard, to show that archiving works
	followerAge = 10 * time.Minute       // how long a follower keeps its restore points
	maxMoments  = 1 << 16                // 1 MiB, or almost two hours; a longer queue is thinned
)

// note queues a restore point unless it follows the last one too closely: within minInterval, or
// within idleEvery if the index is unchanged.
func (m *moments) note(now moment, leads bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := now.at - m.last.at
	if now.index == 0 || m.last.index != 0 && (since < m.minInterval || now.index == m.last.index && since < idleEvery) {
		return
	}
	m.last = now
	m.all = append(m.all, now)
	if !leads {
		for m.all[0].at < now.at-followerAge {
			m.all = m.all[1:]
		}
	}
	if len(m.all) > maxMoments {
		m.thin()
	}
}

// thin drops every second restore point, and doubles the interval between future ones.
func (m *moments) thin() {
	m.minInterval = max(2*m.minInterval, 2*pollEvery)
	kept := m.all[:0]
	for i, one := range m.all {
		if i%2 == 1 {
			kept = append(kept, one)
		}
	}
	m.all = kept
}

// has reports whether a restore point at or below index is queued.
func (m *moments) has(index uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.all) > 0 && m.all[0].index <= index
}

// take removes and returns the restore points at or below index.
func (m *moments) take(index uint64) []moment {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < len(m.all) && m.all[n].index <= index {
		n++
	}
	taken := slices.Clone(m.all[:n])
	if m.all = slices.Delete(m.all, 0, n); len(m.all) == 0 {
		m.minInterval = 0
	}
	return taken
}

// after returns the time of the first queued restore point above index, or false if there is none.
func (m *moments) after(index uint64) (time.Duration, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, one := range m.all {
		if one.index > index {
			return one.at, true
		}
	}
	return 0, false
}
