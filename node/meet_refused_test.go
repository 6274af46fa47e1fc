package node

import (
	"testing"

	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/slots"
)

// TestResumedMeetRefused checks that a join with an unknown outcome ends when the cluster refuses
// the node permanently.
func TestResumedMeetRefused(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 2)
		for _, n := range c.nodes {
			if err := n.Slots.AddSlots(t.Context(), []slots.Range{{First: 0, Last: 100}}); err != nil {
				t.Fatal(err)
			}
		}
		join := &c.nodes[1].Join
		to := Invitation{PeerAddr: c.opts[0].Self.PeerAddr(), Cluster: c.nodes[0].Map().Cluster}
		if err := membership.SaveMeetingForTest(join, to); err != nil {
			t.Fatal(err)
		}
		join.FinishMeeting()
		c.wait("the meeting ends", func() bool { return join.Met() == nil })
		if len(c.nodes[0].Map().Nodes) != 1 {
			t.Error("the node has joined with slots that are taken")
		}
	})
}
