package sim

import (
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
)

// TestSameDefinitionChangeSucceedsOnce sends each change to all nodes at once.
func TestSameDefinitionChangeSucceedsOnce(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		c.onEachNode(c.slowly)
		race := func(name string, change func(*node.Queries) error) {
			var successes atomic.Int64
			c.onEachNode(func(at int) {
				if change(c.nodeAt(at).Queries) == nil {
					successes.Add(1)
				}
			})
			if n := successes.Load(); n != 1 {
				t.Errorf("%s succeeded %d times, want once", name, n)
			}
		}
		ctx, docs := t.Context(), indexNamed("docs")
		race("FT.CREATE", func(q *node.Queries) error { return q.Create(ctx, docs, []string{"SCHEMA", "n", "TAG"}) })
		race("FT.ALTER", func(q *node.Queries) error { return q.Alter(ctx, docs, []string{"color", "TAG"}) })
		race("FT.ALIASADD", func(q *node.Queries) error { return q.SetAlias(ctx, docs, "alias", false) })
		race("FT.ALIASDEL", func(q *node.Queries) error { return q.DeleteAlias(ctx, indexNamed("alias")) })
		race("FT.DROPINDEX", func(q *node.Queries) error { return q.Drop(ctx, docs, false) })
	})
}
