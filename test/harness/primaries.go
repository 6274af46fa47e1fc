package harness

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// awaitPrimaries waits until the cluster has spread its primaries, so that no handover interrupts
// the caller's next commands. Some configurations never spread them, so a timeout is no error.
func (c *Cluster) awaitPrimaries(ctx context.Context) {
	poll.Holds(ctx, 5*time.Second, func() bool {
		var state struct {
			Nodes []struct {
				ID, Role string
				Up       bool
			}
			Groups []struct {
				ID                int
				Leader, Preferred string
			}
		}
		r, err := wire.Once(ctx, c.Addr(0), replyTimeout, "CLUSTER", "STATE")
		if err != nil || json.Unmarshal(r.Str, &state) != nil {
			return false
		}
		primaries := map[string]int{}
		for _, n := range state.Nodes {
			if n.Up && n.Role != "witness" {
				primaries[n.ID] = 0
			}
		}
		if len(primaries) < 3 {
			return true // One node has all shards.
		}
		for _, g := range state.Groups {
			if g.ID > 1 && g.Leader != g.Preferred {
				return false
			}
			if g.ID > 0 {
				primaries[g.Leader]++
			}
		}
		counts := slices.Collect(maps.Values(primaries))
		return slices.Max(counts)-slices.Min(counts) < 2
	})
}
