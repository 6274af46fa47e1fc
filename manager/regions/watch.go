package regions

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// Health findings, alerts and metrics need the status of regions. It is not part of each machine's
// report, as INFO is, because a server waits a second for an unreachable region, and that would
// delay the decisions about shards that depend on those reports. Instead, multi-region databases
// are queried separately.

const (
	// freshFor is how long results are cached.
	freshFor = 2 * time.Second
	// queryTimeout is the timeout for querying the databases.
	queryTimeout = 2 * time.Second
	// keptFor is how long a database's last status stays valid, so that one missed reply does not
	// clear an alert.
	keptFor = time.Minute
)

// Watch fetches and caches the region status of all databases. Safe for concurrent use.
type Watch struct {
	Servers Servers

	mu    sync.Mutex
	asked time.Time
	last  map[int]observation
}

// observation is a database's last reported status, and its time.
type observation struct {
	now *roster.Status
	at  time.Time
}

// All returns the region status of the databases that have reported one, by ID. The result is
// shared, so s must not be filtered by permissions, and callers must not modify the statuses.
func (w *Watch) All(ctx context.Context, s *state.State) map[int]*roster.Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.asked) > freshFor {
		w.last = w.ask(context.WithoutCancel(ctx), s) // one caller must not cancel a shared query
		w.asked = time.Now()
	}
	all := map[int]*roster.Status{}
	for id, seen := range w.last {
		if seen.now != nil && time.Since(seen.at) < keptFor {
			all[id] = seen.now
		}
	}
	return all
}

// leftRegions is the status of a database whose servers have left the regions. It has no role.
func leftRegions(d *state.Database) *roster.Status {
	self := roster.Row{Name: d.Wanted.Region.Name, Reached: true, Heard: -1, Late: -1, Lacks: -1, Slots: -1, Problem: unfinishedLeave(d)}
	return &roster.Status{Name: self.Name, OnlyHere: -1, Regions: []roster.Row{self}}
}

func (w *Watch) ask(ctx context.Context, s *state.State) map[int]observation {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	all := map[int]*observation{}
	var wg sync.WaitGroup
	for id, d := range s.Databases {
		// A database that is neither active nor changing is described well enough by its own
		// status.
		if d.Wanted.Region.Name == "" || d.Status != state.Active && d.Status != state.Changing {
			continue
		}
		seen := w.last[id]
		all[id] = &seen
		wg.Go(func() { // ends with ctx; waited for below
			var now *roster.Status
			if text, err := run(ctx, w.Servers, s, d, []any{"REGIONS", "JSON"}); err == nil && json.Unmarshal([]byte(text), &now) == nil {
				if now == nil && d.Status == state.Active { // so that the cluster's status reports it
					now = leftRegions(d)
				}
				seen = observation{now, time.Now()}
			}
		})
	}
	wg.Wait()
	last := map[int]observation{}
	for id, seen := range all {
		last[id] = *seen
	}
	return last
}
