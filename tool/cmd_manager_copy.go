package tool

import (
	"context"
	"io"
	"strconv"

	"github.com/quorate/quorate/manager/remote"
)

// managerCopy implements "quorate manager copy", which moves shard replicas or fails them over.
func managerCopy(c *call) action {
	f := newManagerFlags(c)
	to := f.Int("to", 0, "Move the replicas to the `machine` with this number")
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		if (words[0] == "move") != (*to > 0) {
			return misused(f.call, "--to MACHINE is required for \"move\" and applies only there, as in: move 101 --to 4")
		}
		ids, err := remote.ShardIDs(words[1:])
		if err != nil {
			return misused(f.call, "%w", err)
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		v, err := c.Look(ctx)
		if err != nil {
			return f.failed(err)
		}
		what, text := "failover", "Another replica is now the primary."
		if words[0] == "move" {
			what, text = "migrate", "Moved to machine "+strconv.Itoa(*to)+"."
		}
		begun := false
		progressed := func(text string) {
			if begun { // Skip the first message, which is the action's ID.
				f.tell(text)
			}
			begun = true
		}
		if err := c.MoveShards(ctx, what, remote.Shift{Shards: ids, Target: *to, Roles: true}, v.DatabasesOf(ids), progressed); err != nil {
			return f.failed(err)
		}
		return f.failed(f.answer(ctx, c, "", text))
	}
}
