package membership

import (
	"context"
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
)

// TestRemovalGuards checks which removals are proposed. According to docs/run.md, FORGET removes a
// replica, an empty primary or a dead node, SENTINEL RESET removes only unreachable nodes, and a
// plain server with several shards cannot shrink from three nodes to two.
func TestRemovalGuards(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // A proposal is attempted once.
	forget := func(rm *Removal, id string) error { return rm.Forget(ctx, id, false) }
	drain := func(rm *Removal, id string) error { return rm.Drain(ctx, id) }
	reset := func(rm *Removal, id string) error { return rm.RemoveMember(ctx, id) }
	replace := func(rm *Removal, id string) error { return rm.Replace(ctx, id, testID(3)) }
	proposed, unknown := core.ErrNoCluster.Error(), core.ErrUnknownNode.Error()
	for name, c := range map[string]struct {
		mode          core.Options
		nodes, shards int // Node 2 is removed. It is the primary of the second shard, if there is one.
		dead          bool
		remove        func(*Removal, string) error
		want          string
	}{
		"forget a replica":             {clusterMode, 3, 1, false, forget, proposed},
		"forget a primary":             {clusterMode, 3, 2, false, forget, "serves slots"},
		"forget a dead primary":        {clusterMode, 3, 2, true, forget, proposed},
		"forget an unknown node":       {clusterMode, 1, 1, false, forget, unknown},
		"forget one of three, sharded": {plainMode, 3, 2, true, forget, "Add another node"},
		"forget one of four, sharded":  {plainMode, 4, 2, true, forget, proposed},
		"drain a primary":              {clusterMode, 3, 2, false, drain, proposed},
		"replace by an unknown node":   {clusterMode, 2, 1, true, replace, unknown},
		"reset a running node":         {plainMode, 3, 1, false, reset, "is reachable"},
		"reset a dead node":            {plainMode, 3, 1, true, reset, proposed},
		"reset one of three, sharded":  {plainMode, 3, 2, true, reset, "Add another node"},
		"reset in cluster mode":        {clusterMode, 3, 1, true, reset, "plain mode"},
	} {
		m := testMap(t, c.nodes, c.shards, rules.Newest)
		if c.dead {
			m.Nodes[testID(2)].Failed = true
		}
		n, _ := testCore(t, c.mode, m)
		wantError(t, name, c.remove(&Removal{n: n}, testID(2)), c.want)
	}
}
