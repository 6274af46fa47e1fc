package node

import (
	"runtime"
	"testing"
)

// TestPlainLeaderServes: who is named as the leader takes writes at that moment, also in the eyes of a witness, which Raft notifies
// of a leader earlier.
func TestPlainLeaderServes(t *testing.T) {
	t.Parallel()
	c := startWitnessed(t, 0)
	data, witness := c.nodes[:2], c.nodes[2]
	for range 6 {
		from := data[0]
		if from.Forwarder.Group().Here() == nil {
			from = data[1]
		}
		c.wait("leadership moves", func() bool { return from.Leadership.RequestTransfer(t.Context(), "") == nil })
		c.wait("the witness names the next leader", func() bool {
			for range 1000 {
				id := witness.Leadership.PlainLeader()
				for _, n := range data {
					if id == n.ID() && n != from {
						if n.Forwarder.Group().Here() == nil {
							t.Errorf("%s is named, and doesn't serve", id)
						}
						return true
					}
				}
				runtime.Gosched()
			}
			if from.Forwarder.Group().Here() != nil { // On a busy machine, it may have won the election.
				_ = from.Leadership.RequestTransfer(t.Context(), "") // The next attempt repeats it.
			}
			return false
		})
	}
}
