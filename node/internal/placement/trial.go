package placement

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A trial measures whether a node could commit an entry now: the node syncs a small file, and exchanges
// large messages with enough voters. All nodes run the same trial, so their times are comparable.
// It uses new connections, because the usual ones may be stuck or busy with a large transfer.

const (
	trialBytes = 256 << 10
	// trialTime is the time within which a node passes a trial.
	trialTime = 2 * time.Second
)

var errTrialFailed = errors.New("this node could not commit an entry in time")

// trial is the request of core.SvcTrial.
type trial struct {
	Voters   []string `json:"voters"` // Node IDs, including that of the node on trial.
	Majority int      `json:"majority"`
}

// trialFor returns the trial for leading a group.
func trialFor(r *store.Replica) (t trial) {
	for _, id := range core.VoterIDs(r.Members()) {
		t.Voters = append(t.Voters, slots.NodeOf(id))
	}
	t.Majority = len(t.Voters)/2 + 1
	return t
}

// without returns the trial for leading the group without the help of one node.
func (t trial) without(id string) trial {
	t.Voters = slices.DeleteFunc(slices.Clone(t.Voters), func(voter string) bool { return voter == id })
	return t
}

// run reports whether this node completes the trial before ctx ends.
func (t trial) run(ctx context.Context, n *core.Core) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	padding, reached, sent := make([]byte, trialBytes), make(chan bool, len(t.Voters)), 0
	for id, to := range n.Map().Nodes {
		if id == n.ID() || !slices.Contains(t.Voters, id) {
			continue
		}
		sent++
		go func() { // Ends with ctx.
			_, err := n.Mux.CallApart(ctx, id, to.PeerAddr(), core.SvcPadding, padding)
			reached <- err == nil
		}()
	}
	if n.Disk != nil && !n.Disk.Trial(ctx) {
		return false
	}
	have := 1
	for ; sent > 0 && have < t.Majority; sent-- {
		if <-reached {
			have++
		}
	}
	return have >= t.Majority
}

// runAt has another node run the trial, and returns its time if it passes.
func (t trial) runAt(n *core.Core, id string) (took time.Duration, passed bool) {
	to := n.Map().Nodes[id]
	req, err := json.Marshal(t)
	if to == nil || err != nil {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*trialTime)
	defer cancel()
	b, err := n.Mux.CallApart(ctx, id, to.PeerAddr(), core.SvcTrial, req)
	passed = err == nil && json.Unmarshal(b, &took) == nil && took <= trialTime
	return took, passed
}

// servePadding implements core.SvcPadding.
func servePadding(_ string, _, dst []byte) []byte { return append(dst, make([]byte, 12<<10)...) }

// serveTrial implements core.SvcTrial.
func (ld *Leadership) serveTrial(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var t trial
	if err := json.Unmarshal(req, &t); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	began := time.Now()
	if ld.IsLeaving() || !t.run(ctx, ld.n.Core) {
		return nil, errTrialFailed
	}
	return json.Marshal(time.Since(began))
}
