package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A cluster that serves can still be without a replica that counts: a node that has come back without its
// disk gets the data first. Whoever takes the next node away then ends a group for good. So nodes also report
// whether the cluster is complete: every group, that of the control group included, has all the voters it should
// have, and they answer and have what was committed.
//
// The leader of a group knows this. A few times a second each node asks the members of the groups that it leads,
// reports to the leader of the control group, and hears from it how all groups are. This takes one message a
// node, reading the answer takes none, and all nodes give the same one. redundancy_judge.go has the leader's side.

// Redundancy says whether the cluster is complete.
type Redundancy struct {
	Known    bool   // whether this node could find out
	Complete bool   // false unless known
	Reason   string // why it isn't complete, or not known; "" if it is complete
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

// redundancy is what a node knows of it.
type redundancy struct {
	answer  atomic.Pointer[redundancyAnswer] // of the last question; nil before the first
	hurry   atomic.Bool                      // the answer may have changed: a connection has ended
	reports reports                          // for the leader of the control group

	// Of redundancyLoop: the last report that was answered, by whom, and when.
	sent redundancyReport
	to   string
	at   time.Time
}

// redundancyReport is what a node reports to the leader of the control group.
type redundancyReport struct {
	Version uint64        `json:"version"` // of the map by which it is meant
	Groups  []groupReport `json:"groups"`  // those that the node leads
	Lacks   string        `json:"lacks"`   // of the data that the node itself should have
	Level   rules.Level   `json:"level"`   // that the node agrees to
	Release string        `json:"release"` // that it runs

	Disk  store.Shortage `json:"disk,omitempty"`  // what the node's disk lacks room for: see fulldisk.go
	Brief bool           `json:"brief,omitempty"` // the node understands a brief answer

	// See maxmemory.go.
	Had    bool                  `json:"had,omitempty"`    // the node had replicas when it was started
	Shares map[uint32]groupShare `json:"shares,omitempty"` // of its memory, by group, if it has more data than it may

	came time.Time
}

// groupReport is how a group is for its leader.
type groupReport struct {
	Group uint32 `json:"group"`
	Term  uint64 `json:"term"`
	Lacks string `json:"lacks"` // "" if nothing

	Moving  bool     `json:"moving,omitempty"` // its members are on the way to those of the map
	Removed []string `json:"former,omitempty"` // nodes of which an earlier replica is still a member
}

// redundancyAnswer is how all groups are.
type redundancyAnswer struct {
	Version uint64 `json:"version"` // of the map by which it is meant
	Lacks   string `json:"lacks"`   // "" if the cluster is complete

	Releases ReleaseCounts `json:"releases"` // that the nodes run

	Disks map[string]store.Shortage `json:"disks,omitempty"` // of the nodes that have reported to this leader
	Brief bool                      `json:"brief,omitempty"` // Disks has only those that are full, and all of them

	Shares map[uint32]groupShare `json:"shares,omitempty"` // the smallest of each group that the node has a replica of

	Life time.Duration `json:"life,omitempty"` // see reportLife; 0: a second

	err error // why there is no answer
}

// Redundancy returns whether the cluster is complete. It doesn't wait.
func (p *Placement) Redundancy() Redundancy {
	if !p.n.Clustered() {
		return Redundancy{Known: true, Complete: true}
	}
	switch a := p.redundancy.answer.Load(); {
	case a == nil:
		return Redundancy{Reason: "this node has just started"}
	case a.err != nil:
		return Redundancy{Reason: strings.ReplaceAll(a.err.Error(), "\n", "; ")} // it stands in one line
	case a.Version < p.n.Map().Version:
		return Redundancy{Reason: "the cluster's configuration has just changed"}
	default:
		return Redundancy{Known: true, Complete: a.Lacks == "", Reason: a.Lacks}
	}
}

// RedundancyLoop keeps the answer new.
func (p *Placement) RedundancyLoop() {
	committed := map[uint32]uint64{}
	p.health.lookForRoom() // before others would give it leadership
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
		p.memory.learnShares(&a.Shares)
		p.redundancy.answer.Store(a)
	}
}

// askRedundancy reports to the leader of the control group and returns its answer. committed has, and
// gets, how far the groups' logs are committed.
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
	ctx, cancel := context.WithTimeout(context.Background(), 2*core.ReconcileInterval)
	defer cancel()
	a := &redundancyAnswer{}
	if err := p.n.Call(ctx, id, addr, core.SvcRedundancy, report, a); err != nil {
		return nil, fmt.Errorf("cannot get the status from the leader of the control group, %s: %w", addr, err)
	}
	r.sent, r.to, r.at = report, id, time.Now()
	return a, nil
}

// serveRedundancy takes the report of another node.
func (p *Placement) serveRedundancy(_ context.Context, from string, req []byte) ([]byte, error) {
	var report redundancyReport
	if err := json.Unmarshal(req, &report); err != nil {
		return nil, err
	}
	if c := p.n.Control(); c == nil || c.Serving() == 0 {
		return nil, errors.New("not the leader of the control group")
	}
	return json.Marshal(p.judge(from, report))
}

// redundancyReport asks the members of the groups that this node leads.
func (p *Placement) redundancyReport(committed map[uint32]uint64) redundancyReport {
	m := p.n.Map()
	report := redundancyReport{Version: m.Version, Level: p.n.HighestLevel(), Release: p.n.Options.Release, Had: p.memory.HadData(), Shares: p.memory.shares(), Brief: true}
	if _, err := p.files.CompleteGroups(); err != nil && !p.n.Options.Witness {
		report.Lacks = err.Error()
	}
	if report.Disk = p.health.lookForRoom(); report.Disk != store.Enough {
		report.Lacks = strings.TrimSuffix("its disk is full; "+report.Lacks, "; ")
	}
	var mu sync.Mutex // guards report.Groups
	var wg sync.WaitGroup
	look := func(r *store.Replica, nodes []string, voters int) {
		term, id := r.Serving(), r.ID()
		// What was committed a moment ago all can have, also while clients write.
		before, asked := committed[id]
		committed[id] = r.Raft().CommitIndex
		if !asked {
			before = committed[id]
		}
		if before != committed[id] {
			p.n.Pace.Stir() // clients write
		}
		if term == 0 {
			return
		}
		// Ends with the answers, for which there is a limit; waited for below.
		wg.Go(func() {
			members := r.Members()
			g := groupReport{Group: id, Term: term, Lacks: lacks(m, members, r.LastStatuses(), nodes, voters, term, before),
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
	slices.SortFunc(report.Groups, func(a, b groupReport) int { return cmp.Compare(a.Group, b.Group) }) // so that it is the same next time
	return report
}

// lacks returns what a group is without: so many voters among its members, by their slots.ServerID, which have answered in its
// leader's term and have what was committed. "" if nothing. It is a pure function.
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

// judge takes a node's report and returns how all groups are.
func (p *Placement) judge(from string, report redundancyReport) *redundancyAnswer {
	return p.redundancy.reports.judge(p.n.Map(), from, report, p)
}

func (p *Placement) gone(node string) bool { return p.leaders.RecentlyExited(node) }

func (p *Placement) shortage(node string) store.Shortage { return p.health.shortage(node) }

// groupReports returns what the groups' leaders have reported to this node, each by a map no older than since says.
func (p *Placement) groupReports(m *slots.Map, since func(group uint32) uint64) map[uint32]groupReport {
	return p.redundancy.reports.ofGroups(m, since)
}

// ReportSoon has this node ask how the cluster is, also if it has nothing new to say.
func (p *Placement) ReportSoon() { p.redundancy.hurry.Store(true) }

// ForgetRedundancy drops what the leader of the control group has said: this node is another one now.
func (p *Placement) ForgetRedundancy() { p.redundancy.answer.Store(nil) }
