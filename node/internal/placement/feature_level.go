package placement

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// ReleaseCounts is the number of nodes that run each release.
type ReleaseCounts map[string]int

// String returns the releases and how many nodes run them, as 0.1.0=2,0.2.0=1.
func (r ReleaseCounts) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, "%s=%d", name, r[name])
	}
	return b.String()
}

// commonLocked returns the highest level that all nodes have recently accepted, and the releases
// that they run.
func (r *reports) commonLocked(m *slots.Map, now time.Time) (rules.Level, ReleaseCounts) {
	level, all := rules.Newest, ReleaseCounts{}
	for _, id := range m.NodeIDs() {
		rep, ok := r.by[id]
		if !ok || now.Sub(rep.came) > lifeOfReports(m) {
			level = rules.First // It may run any release.
			all["unknown"]++
			continue
		}
		level = min(level, rules.OrFirst(rep.Level))
		all[rep.Release]++
	}
	return level, all
}

// agreedLevel returns the highest level that all nodes have recently accepted, and whether any node
// started with existing data.
func (p *Placement) agreedLevel(m *slots.Map) (level rules.Level, had bool) {
	return p.redundancy.reports.agreed(m)
}

func (r *reports) agreed(m *slots.Map) (level rules.Level, had bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	level, _ = r.commonLocked(m, time.Now())
	for _, id := range m.NodeIDs() {
		had = had || r.by[id].Had
	}
	return level, had
}

// Releases returns the releases that the nodes run, as reported by the control leader.
func (p *Placement) Releases() string {
	if a := p.redundancy.answer.Load(); a != nil {
		return a.Releases.String()
	}
	return ""
}

// raiseLevel raises the cluster's feature level as far as all nodes accept.
func (w *FailureDetector) raiseLevel(ctx context.Context, m *slots.Map) {
	if m.Level >= rules.Newest {
		return
	}
	level, had := w.placement.agreedLevel(m)
	if before := rules.OrFirst(m.Level); level > before {
		w.n.TryPropose(ctx, slots.Change{Version: level, Level: level, GroupMemory: had && !before.Has(rules.NodeMemory) && level.Has(rules.NodeMemory)})
	}
}
