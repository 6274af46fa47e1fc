package sim

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

func indexNamed(name string) node.IndexTarget {
	return node.IndexTarget{Name: name, Authorize: func(*schema.Schema) error { return nil }}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// createIndex indexes the field n of all hashes as "docs".
func (c *cluster) createIndex() {
	c.t.Helper()
	c.must(c.nodeAt(0).Queries.Create(c.t.Context(), indexNamed("docs"), strings.Fields("SCHEMA n NUMERIC")))
}

func (c *cluster) countMatches(at int, query string) (int64, error) {
	settings := request.Settings{Dialect: 2, TimeoutMs: 30_000, MaxResults: 100}
	r, err := c.nodeAt(at).Queries.Query(c.t.Context(), indexNamed("docs"), node.SearchQuery, []string{query}, settings)
	return r.Total, err
}

func (c *cluster) expectMatches(at int, query string, want int64) {
	c.t.Helper()
	if got, err := c.countMatches(at, query); got != want || err != nil {
		c.t.Errorf("node %d finds %d documents for %q, want %d; error: %v", at, got, query, want, err)
	}
}

// setDocuments sets n in the hashes a, b and c, which are in different shards, in one transaction.
func (c *cluster) setDocuments(at, n int) {
	const script = "for _, k in ipairs(KEYS) do redis.call('HSET', k, 'n', ARGV[1]) end return 1"
	c.expectReplies(at, ":1", opOf("EVAL", script, "3", "a", "b", "c", fmt.Sprint(n)))
}

// onEachNode runs a function for all nodes concurrently.
func (c *cluster) onEachNode(run func(at int)) {
	var all sync.WaitGroup
	for at := range c.members {
		all.Go(func() { run(at) })
	}
	all.Wait()
}

// TestQuerySeesCrossShardTransaction queries before the participants have their new values.
func TestQuerySeesCrossShardTransaction(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.createIndex()
		c.onEachNode(c.slowly)
		for n := range 6 {
			c.setDocuments(n%3, n)
			c.onEachNode(func(at int) { c.expectMatches(at, fmt.Sprintf("@n:[%d %d]", n, n), 3) })
		}
	})
}

func TestQueryDuringMigration(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		c.createIndex()
		c.setDocuments(0, 1)
		c.timed()
		var done atomic.Bool
		var readers sync.WaitGroup
		defer readers.Wait()
		defer done.Store(true)
		for at := range c.members {
			readers.Go(func() {
				for ; !done.Load() && !t.Failed(); time.Sleep(time.Millisecond) {
					c.expectMatches(at, "*", 3)
				}
			})
		}
		c.setShards(3)
		c.setShards(1)
	})
}

func TestQueryAtDeposedPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(i int, o *node.Options) {
			o.InitialGroups = 1
			slow(0)(i, o)
		})
		defer c.close()
		c.movable()
		c.wait("node 0 is the primary", 2*time.Minute, func() bool { return c.ledBy() == 0 && c.served() })
		c.createIndex()
		c.expectMatches(0, "*", 0)
		for _, peer := range []string{"n1", "n2"} {
			c.net.Cut(peer, "n0")
			c.net.Cut("n0", peer)
		}
		at := 1
		c.wait("a write at the new primary", time.Minute, func() bool {
			at = 3 - at
			_, redirected, err := do(c.nodeAt(at), "HSET", "a", "n", "1")
			return !redirected && err == nil
		})
		if c.ledBy() != 0 {
			flaky.Fatalf(t, "node 0 has already stepped down, so the test proves nothing")
		}
		if n, err := c.countMatches(0, "*"); err == nil {
			t.Errorf("the deposed primary answers with %d documents", n)
		}
	})
}

func TestQueryOmitsExpiredKey(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		c.createIndex()
		c.setDocuments(0, 1)
		c.nodeAt(c.ledBy()).Groups()[1].SetActiveExpire(false)
		c.expectReplies(0, ":1", opOf("PEXPIRE", "a", "50"))
		c.expectMatches(0, "*", 3)
		time.Sleep(60 * time.Millisecond) // Virtual time.
		c.expectMatches(0, "*", 2)
	})
}

// TestQueryWaitsForBuild uses real time, because a build never exceeds its slice of virtual time.
func TestQueryWaitsForBuild(t *testing.T) {
	c := newCluster(t, 1, seeds.New(t), func(_ int, o *node.Options) { o.Plain, o.InitialGroups = true, 1 })
	defer c.close()
	c.wait("all slots served", time.Minute, c.served)
	const batches, size = 30, 1000
	for batch := range batches {
		const script = "for i = 1, tonumber(ARGV[2]) do redis.call('HSET', ARGV[1] .. ':' .. i, 'n', i) end return 1"
		c.expectReplies(0, ":1", opOf("EVAL", script, "0", fmt.Sprint(batch), fmt.Sprint(size)))
	}
	for range 3 {
		c.createIndex()
		c.expectMatches(0, "*", batches*size)
		c.must(c.nodeAt(0).Queries.Drop(t.Context(), indexNamed("docs"), false))
	}
}

// TestQueryUsesCurrentDefinition alters an index whose definition all nodes have cached.
func TestQueryUsesCurrentDefinition(t *testing.T) {
	onShards(t, 3, rules.Newest, func(t *testing.T, c *cluster) {
		c.createIndex()
		c.onEachNode(func(at int) { c.expectMatches(at, "*", 0) })
		c.must(c.nodeAt(0).Queries.Alter(t.Context(), indexNamed("docs"), []string{"color", "TAG"}))
		for at := range c.members {
			x, _, err := c.nodeAt(at).Queries.Info(t.Context(), indexNamed("docs"))
			if c.must(err); x.Schema.Field("color") == nil {
				t.Errorf("node %d uses the old definition", at)
			}
		}
	})
}

// allNodesLead reports whether each node is a primary, and only of shards that prefer it.
func (c *cluster) allNodesLead() bool {
	for i := range c.members {
		n, leads := c.nodeAt(i), false
		for id, g := range n.Groups() {
			if (g.Serving() != 0) != (n.Map().Groups[id].Preferred == n.ID()) {
				return false
			}
			leads = leads || g.Serving() != 0
		}
		if !leads {
			return false
		}
	}
	return true
}

func TestQueriesIsolated(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.wait("the primaries are spread", time.Minute, c.allNodesLead) // A change of primary ends a pause.
		c.createIndex()
		c.setDocuments(0, 1)
		end, err := c.nodeAt(0).Queries.Isolate(t.Context())
		c.must(err)
		var writers sync.WaitGroup
		writers.Go(func() { c.setDocuments(1, 2) })
		writers.Go(func() { c.expectReplies(2, ":1", opOf("HSET", "d", "n", "2")) })
		time.Sleep(500 * time.Millisecond) // In virtual time, enough for writes that are not paused.
		c.expectMatches(0, "@n:[2 2]", 0)
		err = end()
		writers.Wait()
		c.must(err)
		c.expectMatches(0, "@n:[2 2]", 4)
	})
}

func TestConcurrentIndexesAllCreated(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		c.onEachNode(c.slowly)
		c.onEachNode(func(at int) {
			if err := c.nodeAt(at).Queries.Create(t.Context(), indexNamed(fmt.Sprint(at)), strings.Fields("SCHEMA n TAG")); err != nil {
				t.Error(err)
			}
		})
		if all, err := c.nodeAt(0).Queries.List(t.Context()); len(all) != len(c.members) || err != nil {
			t.Errorf("%d of %d indexes exist; error: %v", len(all), len(c.members), err)
		}
	})
}
