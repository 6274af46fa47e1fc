package placement

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A leader's lag (store/progress.go) does not show who is at fault. A large value, a long script or
// slow followers would delay any other leader just as much. A lagging leader therefore resigns only if
// it fails a trial that a majority of the voters passes in a fraction of the time. It gets its shards
// back only after it has passed one.
//
// Resigning after a fixed time would need no trials, but the role would circle among equally slow
// nodes, and each election would start a large transfer again.

// HandleStall is called repeatedly while a group that this node leads lags. It does not block.
func (ld *Leadership) HandleStall(r *store.Replica) {
	ld.resignIfUnfit(r, func() bool { return r.Lag() >= trialTime/slowerBy })
}

// reportStuck tells a leader that this node's connection to it is stuck. A leader that does not
// receive forwarded commands has no lag, so it would not notice.
func (ld *Leadership) reportStuck(id string) {
	m := ld.n.Map()
	for group, mg := range m.Groups {
		if to := m.Nodes[id]; to != nil && ld.leaders.LeaderOf(mg) == id && ld.n.FastFailover() {
			go func() { // Ends with the timeout. If it fails, the next stuck connection reports again.
				ctx, cancel := context.WithTimeout(context.Background(), trialTime)
				defer cancel()
				_, _ = ld.n.Mux.CallApart(ctx, id, to.PeerAddr(), core.SvcStuck, binary.BigEndian.AppendUint32(nil, group))
			}()
			return
		}
	}
}

// serveStuck implements core.SvcStuck. It runs on the connection's read loop and must not block.
func (ld *Leadership) serveStuck(_ string, req, dst []byte) []byte {
	if len(req) == 4 {
		if r := ld.n.Replica(binary.BigEndian.Uint32(req)); r != nil && r.Leading() {
			ld.resignIfUnfit(r, func() bool { return true })
		}
	}
	return dst
}

// resignIfUnfit starts the trials for a group, unless some are running. It uses neither the reconcile
// loop nor Core.Spawn, both of which may be waiting for the disk.
func (ld *Leadership) resignIfUnfit(r *store.Replica, stillStalled func() bool) {
	t := trialFor(r)
	if len(t.without(ld.n.ID()).Voters) < t.Majority || !ld.n.Level().Has(rules.FastFailover) || ld.comparing.Swap(true) {
		return
	}
	go func() { // Every wait is bounded, and ends at shutdown.
		defer ld.comparing.Store(false)
		began := time.Now()
		if fitter := ld.fitterNodes(t); fitter != nil && stillStalled() {
			ld.resignFor(fitter)
			return
		}
		// Trials must leave most of a slow link or disk to the entries.
		ld.n.Sleep(context.Background(), time.Second+2*time.Since(began))
	}()
}

// fitterNodes returns the voters that are much faster than this node, or nil if they are no majority.
func (ld *Leadership) fitterNodes(t trial) []string {
	n := ld.n.Core
	ctx, passed := context.WithCancel(context.Background())
	defer passed()
	go func() { // Ends with ctx.
		if t.run(ctx, n) {
			passed()
		}
	}()
	clock, waited := store.RunningClock{Longest: trialTime / 10}, time.Duration(0)
	takesLongerThan := func(limit time.Duration) bool {
		for ; waited < limit; n.Sleep(ctx, clock.Longest/4) {
			counts, _ := clock.Passed(time.Now())
			if waited += counts; ctx.Err() != nil || n.Stopping() {
				return false
			}
		}
		return ctx.Err() == nil
	}
	if n.Disk != nil {
		waited = -n.Disk.Backlog()
	}
	if !takesLongerThan(trialTime / 2) {
		return nil
	}
	fitter, slowest := ld.passingMajority(t.without(n.ID()))
	if fitter == nil || !takesLongerThan(max(trialTime, slowerBy*slowest)) {
		return nil
	}
	return fitter
}

// passingMajority runs a trial at all of its voters. It returns the first majority that passes and
// the time of the slowest member, or nil.
func (ld *Leadership) passingMajority(t trial) (nodes []string, slowest time.Duration) {
	type result struct {
		node   string
		took   time.Duration
		passed bool
	}
	results := make(chan result, len(t.Voters))
	for _, id := range t.Voters {
		go func() { // runAt has a timeout.
			took, passed := t.runAt(ld.n.Core, id)
			results <- result{id, took, passed}
		}()
	}
	for range t.Voters {
		if r := <-results; r.passed {
			if nodes, slowest = append(nodes, r.node), max(slowest, r.took); len(nodes) == t.Majority {
				return nodes, slowest
			}
		}
	}
	return nil, 0
}

// resignFor resigns in all groups in which the given nodes are a majority, and one of them can serve.
// That includes idle groups, whose next write would otherwise wait for another trial.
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
			"while the others can: check its disk and its network, including the MTU", "groups", groups)
	}
}

// returnTrial is the latest trial of a node that is to get a shard back. It is safe for concurrent use.
type returnTrial struct {
	mu      sync.Mutex
	running bool
	passed  bool
	expires time.Time
}

// fitToLead reports whether a node has just passed a trial. If that is unknown, it starts one. Only the
// reconcile loop calls it.
func (ld *Leadership) fitToLead(id string, r *store.Replica) bool {
	if !ld.n.Level().Has(rules.FastFailover) {
		return true
	}
	last := ld.returning.trials[id]
	if last == nil {
		last = &returnTrial{}
		ld.returning.trials[id] = last
	}
	last.mu.Lock()
	defer last.mu.Unlock()
	if time.Now().Before(last.expires) {
		return last.passed
	}
	last.running = last.running || ld.n.Spawn(func() {
		defer ld.n.Wake()
		began := time.Now()
		took, passed := trialFor(r).runAt(ld.n.Core, id)
		last.mu.Lock()
		defer last.mu.Unlock()
		// The margin keeps a node near the limit from resigning and returning in turn.
		last.running, last.passed = false, passed && took < trialTime/2
		if last.expires = time.Now().Add(2 * time.Since(began)); last.passed {
			last.expires = time.Now().Add(trialTime)
		}
		last.expires = last.expires.Add(trialTime / 8)
	})
	return false
}

// HandleReplacement is called when another node has taken over a group from the given one. If that
// node is silent, the requests that wait for it end, and its other groups hold their elections too.
// It does not block.
func (ld *Leadership) HandleReplacement(id string) {
	if old := ld.n.Map().Nodes[id]; old != nil && id != ld.n.ID() && ld.n.Mux.DropIfSilent(id, old.PeerAddr()) {
		for _, r := range ld.ledBy(id) {
			r.Doubt()
		}
	}
}
