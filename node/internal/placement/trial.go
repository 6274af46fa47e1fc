package placement

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A leader that cannot commit in time should resign only if other nodes would do better
// (stalled_leader.go). This file provides the comparison.
//
// A trial measures whether a node could commit an entry now: the node syncs a small file, and
// exchanges large messages with enough voters. The messages are large because a link with a wrong
// MTU still passes small ones. All nodes run the same trial, so their times are comparable. A trial
// uses new connections, because the usual ones may be stuck or busy with a large transfer.

const (
	trialBytes   = 256 << 10
	paddingBytes = 12 << 10 // More than a jumbo frame.
	// trialTime is the time that each part of a trial may take without counting as slow, however
	// fast the other nodes are.
	trialTime = 2 * time.Second
	// trialTimeout limits the trial of a possible successor.
	trialTimeout = 5 * time.Second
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

// without returns the trial for leading the group without the help of one node. A possible
// successor must pass it without the stalled leader.
func (t trial) without(id string) trial {
	t.Voters = slices.DeleteFunc(slices.Clone(t.Voters), func(voter string) bool { return voter == id })
	return t
}

// trialResult holds the times of a trial's two parts. They are compared separately, so that a distant
// network does not excuse a hung disk.
type trialResult [2]time.Duration

const (
	diskPart = iota
	networkPart
)

// start runs the trial on this node until ctx ends. It closes a part's channel if that part succeeds.
func (t trial) start(ctx context.Context, n *core.Core) (done [2]chan struct{}) {
	for part, run := range [2]func() bool{
		diskPart:    func() bool { return n.Disk == nil || n.Disk.Trial(ctx) },
		networkPart: func() bool { return t.reachMajority(ctx, n) },
	} {
		passed := make(chan struct{})
		done[part] = passed
		go func() { // Ends with ctx.
			if run() {
				close(passed)
			}
		}()
	}
	return done
}

// reachMajority is the network part. Other large messages count too, because a leader's own entries
// may fill its link.
func (t trial) reachMajority(ctx context.Context, n *core.Core) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	padding, reached, before := make([]byte, trialBytes), make(chan struct{}, len(t.Voters)), n.Mux.Delivered()
	for id, to := range n.Map().Nodes {
		if id != n.ID() && slices.Contains(t.Voters, id) {
			go func() { // Ends with ctx.
				if _, err := n.Mux.CallApart(ctx, id, to.PeerAddr(), core.SvcPadding, padding); err == nil {
					reached <- struct{}{}
				}
			}()
		}
	}
	for have := 1; have < t.Majority && n.Mux.Delivered()-before < trialBytes; {
		select {
		case <-reached:
			have++
		case <-time.After(trialTime / 20):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// run runs the trial on this node. A part that does not succeed counts as trialTimeout.
func (t trial) run(ctx context.Context, n *core.Core) (took trialResult, passed bool) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	began, done := time.Now(), t.start(ctx, n)
	shardrpc.Each(len(done), func(part int) {
		took[part] = trialTimeout
		select {
		case <-done[part]:
			took[part] = time.Since(began)
		case <-ctx.Done():
		case <-n.Stop:
		}
	})
	return took, slices.Max(took[:]) < trialTimeout
}

// runAt has another node run the trial. It asks on the usual connection and on a new one, because
// either may be the one that does not work.
func (t trial) runAt(n *core.Core, id string) (took trialResult, passed bool) {
	to := n.Map().Nodes[id]
	req, err := json.Marshal(t)
	if to == nil || err != nil {
		return took, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), trialTimeout+trialTime)
	defer cancel()
	calls := []func(context.Context, string, string, byte, []byte) ([]byte, error){n.Mux.Call, n.Mux.CallApart}
	answers := make(chan []byte, len(calls))
	for _, call := range calls {
		go func() { // Ends with ctx.
			b, _ := call(ctx, id, to.PeerAddr(), core.SvcTrial, req) // After an error, b is not valid.
			answers <- b
		}()
	}
	for range calls {
		select {
		case b := <-answers:
			if json.Unmarshal(b, &took) == nil {
				return took, slices.Max(took[:]) < trialTimeout
			}
		case <-n.Stop:
		}
	}
	return took, false
}

// servePadding implements core.SvcPadding. Its response is large too, to test the way back.
func servePadding(_ string, _, dst []byte) []byte { return append(dst, make([]byte, paddingBytes)...) }

// serveTrial implements core.SvcTrial.
func (ld *Leadership) serveTrial(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var t trial
	if err := json.Unmarshal(req, &t); err != nil {
		return nil, err
	}
	took, passed := t.run(ctx, ld.n.Core)
	if !passed || ld.IsLeaving() {
		return nil, errTrialFailed
	}
	return json.Marshal(took)
}
