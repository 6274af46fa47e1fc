package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
)

// settledPoll is the interval between queries of the cluster state.
const settledPoll = 50 * time.Millisecond

// AwaitSettled waits until no group of a plain-mode server depends on a removed member, and the
// server tolerates a failure again if it did before. The next removal or upgrade step is then safe.
// It does not wait for members that are down.
func (rm *Removal) AwaitSettled(ctx context.Context, removed string) error {
	for {
		why := Unsettled(rm.status.State(ctx), removed)
		if why == "" {
			return nil
		}
		if rm.n.Sleep(ctx, settledPoll); ctx.Err() != nil || rm.n.Stopping() {
			return fmt.Errorf("TRYAGAIN the node was removed, but the other nodes are not ready for the next change yet: %s", why)
		}
	}
}

// Unsettled describes what is still pending after the removal of a plain-mode member, or returns
// "".
func Unsettled(s *placement.State, removed string) string {
	down := map[string]bool{}
	for _, node := range s.Nodes {
		if !node.Up {
			down[node.ID] = true
		}
	}
	for _, g := range s.Groups {
		if g.Leader == "" {
			return fmt.Sprintf("group %d has no leader at the moment", g.ID)
		}
		votes, lost, spare := 0, 0, 0
		for _, m := range g.Members {
			switch {
			case m.Node == removed:
				return fmt.Sprintf("shard %d still lists it as a member", g.ID)
			case m.Voter && !m.Up && !down[m.Node]:
				return fmt.Sprintf("a voter of shard %d does not respond", g.ID)
			case m.Voter && !m.Up:
				lost++
			case !m.Voter && m.Up:
				spare++
			}
			if m.Voter {
				votes++
			}
		}
		// The control group (0) and the first shard (1) have replicas on all nodes. They need an
		// odd number of voters, and none may be down while a learner could replace it.
		if g.ID <= core.PlainGroup && (votes%2 == 0 || lost > 0 && spare > 0) {
			return fmt.Sprintf("the voters of shard %d are being reassigned", g.ID)
		}
	}
	if len(down) == 0 && s.Complete != "yes" {
		return s.Reason
	}
	return ""
}
