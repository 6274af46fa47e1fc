package placement

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file replaces a leader that still sends heartbeats, but cannot commit because of its disk or
// network. Its lag is how long an entry has been due without being applied. A trial is a timed test
// of a node's disk and network (trial.go).
//
// A leader's lag (store/progress.go) does not show who is at fault. A large value, a long script or
// slow followers would delay any other leader just as much. A lagging leader therefore resigns only
// if it fails a trial that a majority of the voters passes in a fraction of the time. Its
// successors transfer leadership back to it only after it has passed one (fitToLead).
//
// Resigning after a fixed time would need no trials, but the role would circle among equally slow
// nodes, and each election would start a large transfer again.

// HandleStall is called repeatedly while a group that this node leads lags. It does not block.
func (ld *Leadership) HandleStall(r *store.Replica) {
	ld.resignIfUnfit(r, false)
}

// stuckReports is an unbroken series of reports in which other nodes say that their requests to
// this node get no answer.
type stuckReports struct{ first, last time.Time }

// stuckGap ends such a series. It is longer than a node needs to find a new connection stuck.
const stuckGap = 8 * time.Second

// handleStuck is called for each such report. A leader that cannot receive forwarded commands has
// nothing to commit, and therefore no lag. The duration of the series takes the place of the lag.
// With fast failover, the trials start at the first report. Otherwise they start just in time for
// this node to be replaced as early as a silent one would be.
func (ld *Leadership) handleStuck() {
	now := time.Now()
	series := &stuckReports{now, now}
	if before := ld.stuck.Load(); before != nil && now.Sub(before.last) < stuckGap {
		series.first = before.first
	}
	ld.stuck.Store(series)
	const overhead = 3 * trialTime // For the first report, the trial, and the followers to notice.
	if (ld.n.FastFailover() || now.Sub(series.first) >= ld.n.SilenceTimeout()-overhead) && !ld.comparing.Load() {
		for _, r := range ld.ledBy(ld.n.ID()) {
			ld.resignIfUnfit(r, true)
		}
	}
}

// resignIfUnfit starts the trials for a group, unless some are running. It uses neither the reconcile
// loop nor Core.Spawn, both of which may be waiting for the disk. reported is set if the cause is another
// node's report, and not the group's lag.
func (ld *Leadership) resignIfUnfit(r *store.Replica, reported bool) {
	t := trialFor(r)
	if len(t.without(ld.n.ID()).Voters) < t.Majority || !ld.n.Level().Has(rules.FastFailover) || ld.comparing.Swap(true) {
		return
	}
	go func() { // Every wait is bounded, and ends at shutdown.
		defer ld.comparing.Store(false)
		began := time.Now()
		fitter := ld.fitterNodes(t)
		if fitter == nil && reported {
			fitter = ld.lockedOut(t.without(ld.n.ID()))
		}
		if fitter != nil && (reported || r.Lag() >= trialTime/slowerBy) {
			ld.resignFor(fitter)
			return
		}
		// Pause before the next trial, so that a slow link or disk has time for log entries. The
		// pause is limited, because it delays the detection of a new failure.
		ld.n.Sleep(context.Background(), time.Second+min(time.Since(began), trialTime))
	}()
}

// fitterNodes returns the voters that are much faster than this node, or nil if they are no
// majority. It starts the local trial, and asks the others to run theirs only if that is slow. The
// local disk gets extra time for the log writes that are already in progress.
func (ld *Leadership) fitterNodes(t trial) []string {
	n := ld.n.Core
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := t.start(ctx, n)
	var allowance trialResult
	if n.Disk != nil {
		allowance[diskPart] = n.Disk.Backlog()
	}
	compared := make(chan majorityResult, 1)
	askOthers := sync.OnceFunc(func() {
		go func() { compared <- ld.passingMajority(t.without(n.ID())) }() // It has a timeout.
	})
	var others majorityResult
	// Time in which this process was paused does not count against its trial.
	clock := store.RunningClock{Longest: trialTime / 10}
	for waited := time.Duration(0); done[diskPart] != nil || done[networkPart] != nil; {
		select {
		case <-done[diskPart]:
			done[diskPart] = nil
		case <-done[networkPart]:
			done[networkPart] = nil
		case others = <-compared:
			if others.nodes == nil {
				return nil
			}
		case <-n.Stop:
			return nil
		case <-time.After(clock.Longest / 4):
		}
		counts, _ := clock.Passed(time.Now())
		if waited += counts; waited > trialTime/2 {
			askOthers()
		}
		for part, theirs := range others.slowest {
			if others.nodes != nil && done[part] != nil && waited > allowance[part]+max(trialTime, slowerBy*theirs) {
				return others.nodes
			}
		}
	}
	return nil
}

// lockedOut returns a majority that works without this node and cannot connect to it, or nil. This node's
// own trial passes then, because it only dials out.
func (ld *Leadership) lockedOut(others trial) []string {
	for range 3 { // A busy node can miss one request.
		var failing atomic.Int32
		shardrpc.Each(len(others.Voters), func(i int) {
			ctx, cancel := context.WithTimeout(context.Background(), trialTime)
			defer cancel()
			if to := ld.n.Map().Nodes[others.Voters[i]]; to != nil {
				b, err := ld.n.Mux.Call(ctx, to.ID, to.PeerAddr(), core.SvcReaches, []byte(ld.n.ID()))
				if err == nil && len(b) == 1 && b[0] == 0 {
					failing.Add(1)
				}
			}
		})
		if int(failing.Load()) < others.Majority || !ld.n.Sleep(context.Background(), trialTime/4) {
			return nil
		}
	}
	return ld.passingMajority(others).nodes
}

// majorityResult is the outcome of a trial at several nodes.
type majorityResult struct {
	nodes   []string // Those that have passed.
	slowest trialResult
}

// passingMajority runs a trial at all of its voters, and returns the first majority that passes, if any.
func (ld *Leadership) passingMajority(t trial) (all majorityResult) {
	results := make(chan majorityResult, len(t.Voters))
	for _, id := range t.Voters {
		go func() { // runAt has a timeout.
			var r majorityResult
			if took, passed := t.runAt(ld.n.Core, id); passed {
				r = majorityResult{[]string{id}, took}
			}
			results <- r
		}()
	}
	for range t.Voters {
		r := <-results
		for part, took := range r.slowest {
			all.slowest[part] = max(all.slowest[part], took)
		}
		if all.nodes = append(all.nodes, r.nodes...); len(all.nodes) == t.Majority {
			return all
		}
	}
	return majorityResult{}
}

// resignFor resigns in all groups in which the given nodes are a majority, and one of them has the
// data, unlike a witness. That includes idle groups, whose next write would otherwise wait for
// another trial.
func (ld *Leadership) resignFor(fitter []string) {
	m := ld.n.Map()
	serves := func(id string) bool { return m.Nodes[id] != nil && !m.Nodes[id].Witness }
	var groups []uint32
	for _, r := range ld.ledBy(ld.n.ID()) {
		t := trialFor(r)
		voters := slices.DeleteFunc(t.Voters, func(id string) bool { return !slices.Contains(fitter, id) })
		if len(voters) >= t.Majority && slices.ContainsFunc(voters, serves) && r.Resign(r.Status().Term) {
			groups = append(groups, r.ID())
		}
	}
	if groups != nil {
		ld.n.Log.Warn("resigned as leader because this node cannot commit entries in time, "+
			"while the others can: check its disk and its network, including the MTU and the firewall", "groups", groups)
	}
}

// candidate is a node that is to get a shard. led is set if it has led that shard before.
type candidate struct {
	id  string
	led bool
}

// returnTrial is a trial of a node that is to get a shard back.
type returnTrial struct {
	done    atomic.Bool // The other fields are valid once it is set.
	passed  bool
	expires time.Time
}

// fitToLead reports whether a node's links are no worse than this one's (broken_link.go), and if it
// has led the group before, whether it has just passed a trial. If that is unknown, it starts to find
// out. Only the reconcile loop calls it.
func (ld *Leadership) fitToLead(id string, r *store.Replica) bool {
	led := ld.returning.groups[r.ID()].led
	if !ld.n.Level().Has(rules.FastFailover) || !led && !ld.needsAllLinks() {
		return true
	}
	if !ld.n.Mux.Up(id) {
		return false
	}
	if last := ld.returning.trials[candidate{id, led}]; last != nil && (!last.done.Load() || time.Now().Before(last.expires)) {
		return last.done.Load() && last.passed
	}
	next := &returnTrial{}
	ld.returning.trials[candidate{id, led}] = next
	ld.n.Spawn(func() { // Trials have a timeout.
		next.passed, next.expires = (!led || ld.keepsUp(id, trialFor(r))) && !ld.worseConnected(id), time.Now().Add(trialTime)
		next.done.Store(true)
		ld.n.Wake()
	})
	return false
}

// keepsUp reports whether a node is well within the limits at which it would resign. The margin keeps
// it from resigning and returning in turn.
func (ld *Leadership) keepsUp(id string, t trial) bool {
	theirs, passed := t.runAt(ld.n.Core, id)
	if !passed || slices.Max(theirs[:]) < trialTime/2 {
		return passed
	}
	own, _ := t.run(context.Background(), ld.n.Core)
	for part, took := range theirs {
		passed = passed && took < max(trialTime, slowerBy*own[part])/2
	}
	return passed
}
