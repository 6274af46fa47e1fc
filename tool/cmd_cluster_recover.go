package tool

import (
	"context"
	"io"

	"github.com/quorate/quorate/tool/operate"
)

func clusterRecover(c *call) action {
	f := newClusterFlags(c)
	all := f.Bool("all", false, "Recover all shards that have lost their majority")
	empty := f.Bool("empty", false, "Also recover shards that have no replica left. They start empty")
	yes := f.Bool("yes", false, "Do not ask for confirmation")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		if *all == (len(words) > 0) {
			return misused(f.call, "either name the shards or pass --all")
		}
		return f.on(ctx, func(c *operate.Cluster) error {
			return c.Recover(ctx, operate.RecoverOptions{Groups: words, Empty: *empty, Confirm: func() error {
				if *yes {
					return nil
				}
				return confirm(ctx, out)
			}})
		})
	}
}
