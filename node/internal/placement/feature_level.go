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

// ReleaseCounts is what nodes say of their builds.
type ReleaseCounts map[string]int // by release, how many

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

// commonLocked returns the highest level that all nodes of the cluster have agreed to lately, and what they run.
func (r *reports) commonLocked(m *slots.Map, now time.Time) (rules.Level, ReleaseCounts) {
	level, all := rules.Newest, ReleaseCounts{}
	for _, id := range m.NodeIDs() {
		rep, ok := r.by[id]
		if !ok || now.Sub(rep.came) > lifeOfReports(m) {
			level = rules.First // it may run any release
			all["unknown"]++
			continue
		}
		level = min(level, rules.OrFirst(rep.Level))
		all[rep.Release]++
	}
	return level, all
}

// agreedLevel returns the highest level that all nodes have agreed to lately, and whether one of them had data before it began.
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

// Releases returns what the nodes run, as the leader of the control group has said.
func (p *Placement) Releases() string {
	if a := p.redundancy.answer.Load(); a != nil {
		return a.Releases.String()
	}
	return ""
}

// raiseLevel has the leader of the control group raise the level as far as all nodes agree.
func (w *FailureDetector) raiseLevel(ctx context.Context, m *slots.Map) {
	if m.Level >= rules.Newest {
		return
	}
	level, had := w.placement.agreedLevel(m)
	if before := rules.OrFirst(m.Level); level > before {
		w.n.TryPropose(ctx, slots.Change{Version: level, Level: level, GroupMemory: had && !before.Has(rules.NodeMemory) && level.Has(rules.NodeMemory)})
	}
}
