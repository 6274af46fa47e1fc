package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// An available cluster can still lack redundancy, for example while a node with a new disk is
// copying its data. Stopping another node at that point could destroy a shard. Nodes therefore
// report whether the cluster is complete: every group, including the control group, has all its
// voters, they respond and have all committed entries, and every node is ready (readiness.go).
//
// Only a group's leader knows this. A few times a second, each node checks the members of the
// groups that it leads, reports to the control leader, and receives the state of the whole cluster.
// That costs one message per node, queries cost none, and all nodes give the same answer. The
// control leader's side is in redundancy_reports.go.

// Redundancy tells whether the cluster is complete.
type Redundancy struct {
	Known    bool   // Whether this node could find out.
	Complete bool   // Always false if Known is false.
	Reason   string // Why the cluster is incomplete or its state is unknown.
}

// String returns yes, no or unknown.
func (r Redundancy) String() string {
	switch {
	case !r.Known:
		return "unknown"
	case r.Complete:
		return "yes"
	}
	return "no"
}

// redundancy is a node's state for redundancy reporting.
type redundancy struct {
	answer atomic.Pointer[redundancyAnswer] // The last response, or nil.
	// A connection has closed, so the response may be outdated.
	hurry   atomic.Bool
	reports reports // Used on the control leader.

	// The last answered report, its recipient and its time. Owned by RedundancyLoop.
	sent redundancyReport
	to   string
	at   time.Time
}

// redundancyReport is what a node reports to the leader of the control group.
type redundancyReport struct {
	Version uint64        `json:"version"` // The version of the map that it refers to.
	Groups  []groupReport `json:"groups"`  // The groups that the node leads.
	Lacks   string        `json:"lacks"`   // What is missing from the node's own data.
	Level   rules.Level   `json:"level"`   // The highest level that the node accepts.
	Release string        `json:"release"` // The release that it runs.

	Disk  store.Shortage `json:"disk,omitempty"`  // See full_disk.go.
	Brief bool           `json:"brief,omitempty"` // The node understands a brief answer.

	// See maxmemory.go.
	//
	// The node had replicas when it was started.
	Had bool `json:"had,omitempty"`
	// Memory shares by shard, if the node is full.
	Shares map[uint32]groupShare `json:"shares,omitempty"`

	came     time.Time
	outdated bool // The node has disconnected since.
}

// groupReport is the state of a group as seen by its leader.
type groupReport struct {
	Group uint32 `json:"group"`
	Term  uint64 `json:"term"`
	Lacks string `json:"lacks"` // Empty if the group is complete.

	Moving  bool     `json:"moving,omitempty"` // A membership change is in progress.
	Removed []string `json:"former,omitempty"` // Nodes whose unassigned replica is still a member.
}

// redundancyAnswer is the control leader's summary of all groups.
type redundancyAnswer struct {
	Version uint64 `json:"version"` // The version of the map that it refers to.
	Lacks   string `json:"lacks"`   // Empty if the cluster is complete.

	Releases ReleaseCounts `json:"releases"` // The releases that the nodes run.

	// Disk states of the nodes that have reported to this leader.
	Disks map[string]store.Shortage `json:"disks,omitempty"`
	Brief bool                      `json:"brief,omitempty"` // Disks lists exactly the full disks.

	// The smallest share of each shard with a replica on the node.
	Shares map[uint32]groupShare `json:"shares,omitempty"`

	Life time.Duration `json:"life,omitempty"` // See reportLife. Zero means one second.

	err  error // Why the request failed.
	came time.Time
}

// Redundancy returns whether the cluster is complete. It does not block.
func (p *Placement) Redundancy() Redundancy {
	if !p.n.Clustered() {
		return Redundancy{Known: true, Complete: true}
	}
	switch a := p.redundancy.answer.Load(); {
	case a == nil:
		return Redundancy{Reason: "this node has just started"}
	case a.err != nil:
		// The reason must fit on one line.
		return Redundancy{Reason: strings.ReplaceAll(a.err.Error(), "\n", "; ")}
	case time.Since(a.came) > max(a.Life, reportLife):
		return Redundancy{Reason: "this node is too busy to get the status"}
	case a.Version < p.n.Map().Version:
		return Redundancy{Reason: "the cluster's configuration has just changed"}
	default:
		return Redundancy{Known: true, Complete: a.Lacks == "", Reason: a.Lacks}
	}
}

// RedundancyLoop periodically reports to the control leader and stores its response.
func (p *Placement) RedundancyLoop() {
	committed := map[uint32]uint64{}
	p.health.lookForRoom() // Measure before any peer could transfer leadership here.
	for rarely := 2 * core.ReconcileInterval; ; {
		next, changed := p.n.Pace.Next(core.ReconcileInterval, rarely)
		select {
		case <-p.n.Stop:
			return
		case <-changed:
		case <-next:
		}
		p.health.lookForMajorities()
		a, err := p.askRedundancy(committed)
		rarely = 2 * core.ReconcileInterval
		if err != nil {
			a = &redundancyAnswer{err: err}
		} else {
			if a.Life >= reportLife {
				rarely = core.QuietInterval
			}
			p.health.learnRoom(a.Disks, a.Brief)
		}
		p.memory.learn(a)
		p.redundancy.answer.Store(a)
	}
}

// askRedundancy reports to the control leader and returns its response. committed carries the
// groups' commit indexes from one call to the next.
func (p *Placement) askRedundancy(committed map[uint32]uint64) (*redundancyAnswer, error) {
	c := p.n.Control()
	if p.n.IsSuperseded() {
		return nil, errors.New("this node has been superseded by another cluster: see its log for the reason")
	}
	if c == nil {
		if reason := p.n.JoinFailure(); reason != nil {
			return nil, fmt.Errorf("%w: %s", core.ErrNoCluster, *reason)
		}
		return nil, core.ErrNoCluster
	}
	report := p.redundancyReport(committed)
	if c.Serving() != 0 {
		return p.judge(p.n.ID(), report), nil
	}
	id, addr := c.Leader()
	if id == "" || id == p.n.ID() {
		return nil, errors.New("the control group has no leader")
	}
	r := &p.redundancy
	if last := r.answer.Load(); !r.hurry.Swap(false) && last != nil && last.Brief && r.to == id && time.Since(r.at) < repeatReports(p.n.Map()) && reflect.DeepEqual(report, r.sent) {
		return last, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*core.ReconcileInterval+p.n.Mux.Distance())
	defer cancel()
	a := &redundancyAnswer{came: time.Now()}
	if err := p.n.Call(ctx, id, addr, core.SvcRedundancy, report, a); err != nil {
		return nil, fmt.Errorf("cannot get the status from the leader of the control group, %s: %w", addr, err)
	}
	r.sent, r.to, r.at = report, id, time.Now()
	return a, nil
}

// serveRedundancy receives another node's report.
func (p *Placement) serveRedundancy(_ context.Context, from string, req []byte) ([]byte, error) {
	var report redundancyReport
	if err := json.Unmarshal(req, &report); err != nil {
		return nil, err
	}
	if c := p.n.Control(); c == nil || c.Serving() == 0 {
		return nil, nodeerr.ErrNotControlLeader
	}
	return json.Marshal(p.judge(from, report))
}

// redundancyReport builds this node's report from the members of the groups that it leads.
func (p *Placement) redundancyReport(committed map[uint32]uint64) redundancyReport {
	m := p.n.Map()
	report := redundancyReport{Version: m.Version, Level: p.n.HighestLevel(), Release: p.n.Options.Release, Had: p.memory.HadData(), Shares: p.memory.shares(), Brief: true}
	if err := p.unready(); err != nil {
		report.Lacks = err.Error()
	}
	if report.Disk = p.health.lookForRoom(); report.Disk != store.Enough {
		report.Lacks = strings.TrimSuffix("its disk is full; "+report.Lacks, "; ")
	}
	var mu sync.Mutex // Guards report.Groups.
	var wg sync.WaitGroup
	look := func(r *store.Replica, nodes []string, voters int) {
		term, id := r.Serving(), r.ID()
		// Compare with the previous commit index, which members can reach even under write load.
		before, asked := committed[id]
		committed[id] = r.Raft().CommitIndex
		if !asked {
			before = committed[id]
		}
		if before != committed[id] {
			p.n.Pace.Stir() // Clients are writing.
		}
		if term == 0 {
			return
		}
		// Bounded by the request timeouts and awaited below.
		wg.Go(func() {
			members := r.Members()
			lacking := cmp.Or(tooSlow(m, r), lacks(m, members, knownStatuses(r), nodes, voters, term, before))
			g := groupReport{Group: id, Term: term, Lacks: lacking,
				Moving: nextMemberStep(members, membersOf(m, nodes), voters).do != nothing}
			wanted := idSet(nodes)
			for _, s := range members {
				if !wanted[string(s.ID)] {
					g.Removed = append(g.Removed, slots.NodeOf(string(s.ID)))
				}
			}
			mu.Lock()
			report.Groups = append(report.Groups, g)
			mu.Unlock()
		})
	}
	for id, g := range p.n.Groups() {
		if mg := m.Groups[id]; mg != nil {
			look(g.Replica, mg.Servers(), p.votersOf(m, mg))
		}
	}
	if c := p.n.Control(); c != nil {
		look(c, controlNodes(m), p.controlVotersOf(m))
	}
	wg.Wait()
	// Keep reports comparable.
	slices.SortFunc(report.Groups, func(a, b groupReport) int { return cmp.Compare(a.Group, b.Group) })
	return report
}

// knownStatuses returns the members' last answers. A member whose answer is delayed by a saturated
// link gets an empty status, and so counts as behind instead of down.
func knownStatuses(r *store.Replica) map[string]store.Status {
	all, advancing := map[string]store.Status{}, r.AdvancingFollowers()
	for _, s := range r.Members() {
		if _, ok := advancing[slots.NodeOf(string(s.ID))]; ok {
			all[string(s.ID)] = store.Status{}
		}
	}
	maps.Copy(all, r.LastStatuses())
	return all
}

// tooSlow describes a follower that will not catch up at the current rate of writes, or returns "".
func tooSlow(m *slots.Map, r *store.Replica) string {
	for _, id := range r.SlowFollowers() {
		if node := m.Nodes[slots.NodeOf(string(id))]; node != nil {
			return node.Addr() + " is falling behind: its link or its disk is too slow for the writes"
		}
	}
	return ""
}

// lacks describes what a group is missing, or returns "". A complete group has the given number of
// voters among nodes (slots.ServerID), and each has responded in the leader's term and has all
// committed entries.
func lacks(m *slots.Map, members []raft.Server, answers map[string]store.Status, nodes []string, voters int, term, committed uint64) string {
	voting := 0
	for _, s := range members {
		if s.Suffrage != raft.Voter {
			continue
		}
		id := string(s.ID)
		node := m.Nodes[slots.NodeOf(id)]
		if node == nil || !slices.Contains(nodes, id) {
			return "a replaced node is still a voter"
		}
		switch st, ok := answers[id]; {
		case !ok:
			return node.Addr() + " is not responding"
		case st.Term != term || st.LastIndex < committed:
			return node.Addr() + " has not caught up"
		}
		voting++
	}
	if voting < voters {
		return fmt.Sprintf("only %d of %d voters", voting, voters)
	}
	return ""
}

// judge records a node's report and returns the state of all groups.
func (p *Placement) judge(from string, report redundancyReport) *redundancyAnswer {
	return p.redundancy.reports.judge(p.n.Map(), from, report, p)
}

func (p *Placement) gone(node string) bool { return p.leaders.RecentlyExited(node) }

func (p *Placement) shortage(node string) store.Shortage { return p.health.shortage(node) }

// groupReports returns the leaders' reports that refer to at least the map version that since
// returns.
func (p *Placement) groupReports(m *slots.Map, since func(group uint32) uint64) map[uint32]groupReport {
	return p.redundancy.reports.ofGroups(m, since)
}

// NoteDisconnect invalidates what a node has reported, because it may return as a new process.
func (p *Placement) NoteDisconnect(node string) {
	p.redundancy.reports.outdate(node)
	p.ReportSoon()
}

// ReportSoon forces the next report to be sent even if it is unchanged.
func (p *Placement) ReportSoon() { p.redundancy.hurry.Store(true) }

// ForgetRedundancy drops the control leader's last response, after a change of identity.
func (p *Placement) ForgetRedundancy() { p.redundancy.answer.Store(nil) }
