package node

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

// The feature level says by which rules a cluster, or a node alone, stores and sends (package rules). It rises
// when all nodes have a build that knows the next, and no operator holds it. So a new build among old ones behaves
// as they do, and until the level rises each node can go back to the build it had.
//
// In a cluster the level is in the slot map, and its rise is an entry of the control group's log by the new
// level: a build that doesn't know it stops there. A node alone has it in its identity. That is also where a node of
// a cluster notes it, as its version: an older build looks at that first, and touches nothing.

// HighestLevel returns the level that this node agrees to.
func (c *core) HighestLevel() rules.Level {
	highest := c.provenLevel()
	if c.opt.MaxLevel != nil {
		if held := c.opt.MaxLevel(); held > 0 {
			return min(highest, held)
		}
	}
	return highest
}

// releases is what nodes say of their builds.
type releases map[string]int // by release, how many

// String returns the releases and how many nodes run them, as 0.1.0=2,0.2.0=1.
func (r releases) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if b.Len() > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, "%s=%d", name, r[name])
	}
	return b.String()
}

// Releases returns how many nodes run which release, "" while that isn't known. Nodes of the first release don't say theirs.
func (n *Node) Releases() string {
	if !n.core.clustered() {
		return releases{n.core.opt.Release: 1}.String()
	}
	return n.Placement.releases()
}

// commonLocked returns the highest level that all nodes of the cluster have agreed to lately, and what they run.
func (r *reports) commonLocked(m *slots.Map, now time.Time) (rules.Level, releases) {
	level, all := rules.Newest, releases{}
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

// releases returns what the nodes run, as the leader of the control group has said.
func (p *Placement) releases() string {
	if a := p.redundancy.answer.Load(); a != nil {
		return a.Releases.String()
	}
	return ""
}

// raiseLevel has the leader of the control group raise the level as far as all nodes agree.
func (w *failureDetector) raiseLevel(ctx context.Context, m *slots.Map) {
	if m.Level >= rules.Newest {
		return
	}
	level, had := w.placement.agreedLevel(m)
	if before := rules.OrFirst(m.Level); level > before {
		w.n.report(ctx, slots.Change{Version: level, Level: level, GroupMemory: had && !before.Has(rules.NodeMemory) && level.Has(rules.NodeMemory)})
	}
}
