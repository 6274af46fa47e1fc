package regions

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
)

// Findings, alerts and metrics need to know how regions are. That could be a part of each machine's report, like INFO. But a server waits a second for a region
// that doesn't answer, and decisions about shards go by these reports. So it is asked apart, and only of databases that have regions.

const (
	// freshFor is for how long an answer serves all who want to know.
	freshFor = 2 * time.Second
	// answersIn is how long a database may take.
	answersIn = 2 * time.Second
	// keptFor is for how long its last answer stands in: one that is missed doesn't end an alert.
	keptFor = time.Minute
)

// Watch knows how the regions of all databases are. Safe for concurrent use.
type Watch struct {
	Servers Servers

	mu    sync.Mutex
	asked time.Time
	last  map[int]sight
}

// sight is what a database has said, and when.
type sight struct {
	now *roster.Status
	at  time.Time
}

// All returns how they are, by the IDs of those databases that have said it. s is the whole state. Nobody changes what is returned.
func (w *Watch) All(ctx context.Context, s *state.State) map[int]*roster.Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.asked) > freshFor {
		w.last = w.ask(context.WithoutCancel(ctx), s) // others get it, too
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

func (w *Watch) ask(ctx context.Context, s *state.State) map[int]sight {
	ctx, cancel := context.WithTimeout(ctx, answersIn)
	defer cancel()
	all := map[int]*sight{}
	var wg sync.WaitGroup
	for id, d := range s.Databases {
		if d.Wanted.Region.Name == "" || d.Status != state.Active && d.Status != state.Changing { // of others their status says enough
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
				seen = sight{now, time.Now()}
			}
		})
	}
	wg.Wait()
	last := map[int]sight{}
	for id, seen := range all {
		last[id] = *seen
	}
	return last
}
