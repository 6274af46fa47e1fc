package placement

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Operators need to know whether every Raft group has all of its replicas before they stop a node.
// Each node therefore reports on the groups that it leads to the leader of the control group, and
// gets the state of the whole cluster in return (redundancy.go). The same messages carry full
// disks, and the limits (shares) that nodes without free memory set for their shards.
//
// The control leader evaluates the nodes' reports. Both the cost of an evaluation and the number of
// requests grow with the cluster. The leader therefore caches its verdict briefly, and nodes in a
// large cluster repeat unchanged reports less often.

const (
	// Target interval between unchanged reports, across all nodes.
	reportsEvery = 10 * time.Millisecond
	verdictLasts = 250 * time.Microsecond // Cache time of a verdict, per node in the cluster.
)

// reportLife is how long a report is valid in a small cluster. It is more than twice the idle
// reporting interval.
const reportLife = 10 * core.ReconcileInterval

// lifeOfReports is reportLife for a cluster of any size.
func lifeOfReports(m *slots.Map) time.Duration {
	return max(reportLife, repeatReports(m)*5/2)
}

// repeatReports returns the minimum interval between a node's unchanged reports.
func repeatReports(m *slots.Map) time.Duration { return time.Duration(len(m.Nodes)) * reportsEvery }

// reports holds the reports that this node has received. The zero value is ready to use, and it is
// safe for concurrent use.
type reports struct {
	mu      sync.Mutex
	by      map[string]redundancyReport // By node.
	verdict *verdict
}

// verdict is an immutable evaluation of all reports.
type verdict struct {
	of     *slots.Map
	at     time.Time
	common redundancyAnswer                 // The part that is the same for all nodes.
	disks  map[string]store.Shortage        // All reported disk states, for older releases.
	shares map[string]map[uint32]groupShare // By node, for the shards that it replicates.
}

// firsthand is the control leader's own knowledge of other nodes.
type firsthand interface {
	gone(node string) bool               // Whether its process has recently exited.
	shortage(node string) store.Shortage // The last known state of its disk.
}

// judge records a node's report and returns the state of all groups.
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
	a.came = now
	// A brief answer lists only the full disks. An older release needs the states of all.
	if a.Shares = v.shares[from]; !report.Brief {
		a.Disks, a.Brief = v.disks, false
	}
	return &a
}

// outdate marks the report of a node that has disconnected, because the node may return as a new
// process. Its own status then counts as unreported until its next report.
func (r *reports) outdate(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rep, ok := r.by[node]; ok {
		rep.outdated = true
		r.by[node] = rep
	}
}

// verdictLocked evaluates all reports. The result says what keeps the cluster from being fully
// redundant (Lacks, which is empty if nothing does), which disks are full, and which releases the
// nodes run. It also has the smallest memory share that any node reports for each shard.
func (r *reports) verdictLocked(m *slots.Map, now time.Time, known firsthand) *verdict {
	v := &verdict{of: m, at: now, disks: map[string]store.Shortage{}, shares: map[string]map[uint32]groupShare{},
		common: redundancyAnswer{Version: m.Version, Life: lifeOfReports(m), Brief: true, Disks: map[string]store.Shortage{}}}
	var why, unreported []string
	groups, shares := map[uint32]groupReport{}, map[uint32]groupShare{}
	for _, id := range m.NodeIDs() {
		rep, ok := r.by[id]
		if ok {
			v.disks[id] = rep.Disk // A node that is down will return with the same disk.
		} else {
			rep.Disk = known.shortage(id) // Use what the previous leader reported.
		}
		if rep.Disk != store.Enough {
			v.common.Disks[id] = rep.Disk
		}
		recent := ok && now.Sub(rep.came) <= v.common.Life
		switch {
		case recent && !rep.outdated && rep.Lacks != "":
			why = append(why, m.Nodes[id].Addr()+": "+rep.Lacks)
		case recent && !rep.outdated:
		case !m.Nodes[id].Failed:
			unreported = append(unreported, m.Nodes[id].Addr()+" has not reported its status")
		}
		if !recent {
			continue // Any group that it leads shows up as unreported.
		}
		if smallest(shares, rep.Shares); rep.Version != m.Version || known.gone(id) {
			continue
		}
		for _, g := range rep.Groups {
			if g.Term >= groups[g.Group].Term {
				groups[g.Group] = g
			}
		}
	}
	for group, share := range shares {
		tellMembers(v.shares, m.Groups[group], share)
	}
	// A missing report counts only above the first feature level, because nodes of the first
	// release send none.
	if v.common.Lacks = lacking(m, groups, why); v.common.Lacks == "" && rules.OrFirst(m.Level) > rules.First {
		v.common.Lacks = lacking(m, groups, unreported)
	}
	_, v.common.Releases = r.commonLocked(m, now)
	return v
}

// tellMembers adds a shard's memory share to the responses for its members.
func tellMembers(byNode map[string]map[uint32]groupShare, g *slots.Group, share groupShare) {
	if g == nil {
		return
	}
	// The leader may no longer be a member in the map.
	for _, id := range append([]string{g.Leader}, g.Members...) {
		if byNode[id] == nil {
			byNode[id] = map[uint32]groupShare{}
		}
		byNode[id][g.ID] = share
	}
}

// lacking summarizes the problems of the groups and those of the nodes, given in why.
func lacking(m *slots.Map, groups map[uint32]groupReport, why []string) string {
	var leaderless []string // They come first, because they cause many of the other problems.
	for _, id := range append([]uint32{core.ControlGroup}, m.GroupIDs()...) {
		switch g, ok := groups[id]; {
		case !ok:
			leaderless = append(leaderless, fmt.Sprintf("group %d: no leader has reported its status", id))
		case g.Lacks != "":
			why = append(why, fmt.Sprintf("group %d: %s", id, g.Lacks))
		}
	}
	why = append(leaderless, why...)
	const enough = 3
	if more := len(why) - enough; more > 0 {
		why = append(why[:enough], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(why, "; ")
}

// ofGroups returns the recent report of each group's newest leader, if it refers to at least the
// map version that since returns. Replica placement uses it to see how far each group has come
// since its last placement change.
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
