package tool

import (
	"context"
	"io"

	"github.com/quorate/quorate/tool/operate"
)

// This file defines "quorate cluster recover". An operator needs it when a shard has permanently
// lost the majority of its replicas, and so cannot elect a primary. It restarts the shard from its
// newest surviving replica. That can lose acknowledged writes, so it asks for confirmation.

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
