package placement

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What the leader of the control group does with the nodes' reports. To go through all of them takes the longer the more there are, and so many more
// ask. So one verdict serves for all who ask within a moment, and the nodes of a large cluster repeat a report that says nothing new more rarely.

const (
	reportsEvery = 10 * time.Millisecond  // the leader gets a report that says nothing new, from any node
	verdictLasts = 250 * time.Microsecond // for each node
)

// reportLife is how long a report counts in a small cluster: more than twice as long as it takes until the next while nothing changes.
const reportLife = 10 * core.ReconcileInterval

// lifeOfReports is reportLife for a cluster of any size.
func lifeOfReports(m *slots.Map) time.Duration {
	return max(reportLife, repeatReports(m)*5/2)
}

// repeatReports returns after what time a node repeats a report at the earliest.
func repeatReports(m *slots.Map) time.Duration { return time.Duration(len(m.Nodes)) * reportsEvery }

// reports are what nodes have reported to this one. The zero value works; safe for concurrent use.
type reports struct {
	mu      sync.Mutex
	by      map[string]redundancyReport // by node
	verdict *verdict
}

// verdict is how all groups are. It never changes.
type verdict struct {
	of     *slots.Map
	at     time.Time
	common redundancyAnswer                 // what all nodes get
	disks  map[string]store.Shortage        // of all that have reported, for nodes of earlier releases
	shares map[string]map[uint32]groupShare // by node, of the groups of which it has a replica
}

// firsthand is what the leader knows of nodes by itself.
type firsthand interface {
	gone(node string) bool
	shortage(node string) store.Shortage
}

// judge takes a node's report and returns how all groups are by the newest reports.
func (r *reports) judge(m *slots.Map, from string, report redundancyReport, known firsthand) *redundancyAnswer {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.by == nil {
		r.by = map[string]redundancyReport{}
	}
	report.came = now
	r.by[from] = report
	v := r.verdict
	if v == nil || v.of != m || len(m.Nodes) <= core.SampleSize || now.Sub(v.at) >= time.Duration(len(m.Nodes))*verdictLasts {
		maps.DeleteFunc(r.by, func(id string, _ redundancyReport) bool { return m.Nodes[id] == nil })
		v = r.verdictLocked(m, now, known)
		r.verdict = v
	}
	a := v.common
	if a.Shares = v.shares[from]; !report.Brief {
		a.Disks, a.Brief = v.disks, false
	}
	return &a
}

func (r *reports) verdictLocked(m *slots.Map, now time.Time, known firsthand) *verdict {
	v := &verdict{of: m, at: now, disks: map[string]store.Shortage{}, shares: map[string]map[uint32]groupShare{},
		common: redundancyAnswer{Version: m.Version, Life: lifeOfReports(m), Brief: true, Disks: map[string]store.Shortage{}}}
	var why []string
	groups, shares := map[uint32]groupReport{}, map[uint32]groupShare{}
	for _, id := range m.NodeIDs() {
		rep, ok := r.by[id]
		if ok {
			v.disks[id] = rep.Disk // also of one that is away: it will come back so
		} else {
			rep.Disk = known.shortage(id) // as the leader before has said
		}
		if rep.Disk != store.Enough {
			v.common.Disks[id] = rep.Disk
		}
		if !ok || now.Sub(rep.came) > v.common.Life {
			continue // if it leads a group, that one will be missed
		}
		if smallest(shares, rep.Shares); rep.Version != m.Version || known.gone(id) {
			continue
		}
		if rep.Lacks != "" {
			why = append(why, m.Nodes[id].Addr()+": "+rep.Lacks)
		}
		for _, g := range rep.Groups {
			if g.Term >= groups[g.Group].Term {
				groups[g.Group] = g
			}
		}
	}
	for group, share := range shares {
		v.share(m.Groups[group], share)
	}
	v.common.Lacks = lacking(m, groups, why)
	_, v.common.Releases = r.commonLocked(m, now)
	return v
}

// share has the nodes with a replica of a group hear how much memory it may take.
func (v *verdict) share(g *slots.Group, share groupShare) {
	if g == nil {
		return
	}
	for _, id := range append([]string{g.Leader}, g.Members...) { // a leader may be on its way out
		if v.shares[id] == nil {
			v.shares[id] = map[uint32]groupShare{}
		}
		v.shares[id][g.ID] = share
	}
}

// lacking returns what a cluster lacks, given what its nodes do.
func lacking(m *slots.Map, groups map[uint32]groupReport, why []string) string {
	for _, id := range append([]uint32{core.ControlGroup}, m.GroupIDs()...) {
		switch g, ok := groups[id]; {
		case !ok:
			why = append(why, fmt.Sprintf("group %d: no leader has reported its status", id))
		case g.Lacks != "":
			why = append(why, fmt.Sprintf("group %d: %s", id, g.Lacks))
		}
	}
	const enough = 3
	if more := len(why) - enough; more > 0 {
		why = append(why[:enough], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(why, "; ")
}

// ofGroups returns what the newest leader of each group has reported lately, by a map no older than since says.
func (r *reports) ofGroups(m *slots.Map, since func(group uint32) uint64) map[uint32]groupReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	newest, oldest := map[uint32]groupReport{}, time.Now().Add(-lifeOfReports(m))
	for _, rep := range r.by {
		for _, g := range rep.Groups {
			if !rep.came.Before(oldest) && rep.Version >= since(g.Group) && g.Term > newest[g.Group].Term {
				newest[g.Group] = g
			}
		}
	}
	return newest
}
