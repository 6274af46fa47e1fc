package cluster

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestShardSubscriptionSurvivesChangeOfPrimary subscribes at an interim primary, which then returns the
// shard to a restarted node.
func TestShardSubscriptionSurvivesChangeOfPrimary(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t)
		shard := e2e.Shards(t, c)[0]
		channel, interim := shard.Key("channel", 0), ""
		e2e.Must(t, c.Terminate(shard.Node))
		e2e.Eventually(t, "another node has the shard", func() error {
			leaders, err := e2e.Leaders(c.Addr((shard.Node + 1) % c.Len()))
			for slots, addr := range leaders {
				if slots[0] <= shard.First && shard.First <= slots[1] && addr != c.Addr(shard.Node) {
					interim = addr
					return nil
				}
			}
			return fmt.Errorf("the primaries are %v; %v", leaders, err)
		})
		subscriber := e2e.AwaitConn(t, interim, nil, "SSUBSCRIBE", channel)

		e2e.Must(t, c.Restart(shard.Node))
		e2e.AwaitText(t, interim, "CONFIG", "SET", "quorate-spread-leaders-after", "0")
		e2e.Shards(t, c)
		e2e.Text(t, c.Addr(shard.Node), "SPUBLISH", channel, "hello")
		e2e.ExpectReply(t, subscriber, "the subscriber",
			fmt.Sprintf("*3\r\n$8\r\nsmessage\r\n$%d\r\n%s\r\n$5\r\nhello\r\n", len(channel), channel))
	})
}
