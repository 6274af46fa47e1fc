package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestSolePrimaryNamesOtherNodes covers libraries that know only the nodes in CLUSTER SLOTS, as redis-py
// does. If one node leads every shard, they need another address for the time after its failure. Other
// libraries send reads and subscriptions to those nodes, which must therefore act as replicas.
func TestSolePrimaryNamesOtherNodes(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Args: []string{"--quorate-initial-groups", "1"}})
		e2e.Must(t, c.WaitLeaders(t.Context(), c.Addr(0)))
		e2e.OnCluster(t, c.Addr(0), "SET", "k", "v")
		counted := int64(0)
		for node := range c.Len() {
			e2e.Eventually(t, "the range lists three nodes", func() error {
				r, err := e2e.Ask(c.Addr(node), "CLUSTER", "SLOTS")
				if err == nil && (len(r.Elems) != 1 || len(r.Elems[0].Elems) != 2+3) {
					err = fmt.Errorf("the reply is %q", r.Raw)
				}
				return err
			})
			conn := e2e.DialNode(t, c, node)
			n, _ := e2e.Do(t, conn, "DBSIZE").Int()
			counted += n
			for _, sub := range []string{"LOAD", "EXISTS"} {
				if r := e2e.Do(t, conn, "SCRIPT", sub, "return 1"); r.IsError() {
					t.Errorf("SCRIPT %s at node %d: %q", sub, node, r.Raw)
				}
			}
			e2e.Do(t, conn, "READONLY")
			if r := e2e.Do(t, conn, "DBSIZE"); string(r.Raw) != ":1\r\n" {
				t.Errorf("after READONLY, DBSIZE at node %d is %q", node, r.Raw)
			}
			e2e.Do(t, conn, "SSUBSCRIBE", "news")
			e2e.OnCluster(t, c.Addr(0), "SPUBLISH", "news", "hello")
			if r, err := conn.Receive(); err != nil || !strings.Contains(string(r.Raw), "hello") {
				t.Errorf("the subscriber at node %d gets %q: %v", node, r.Raw, err)
			}
		}
		if counted != 1 { // CLUSTER NODES shows three masters, and redis-cli adds their counts.
			t.Errorf("without READONLY, the nodes count %d keys", counted)
		}
	})
}

// TestNodeWithoutMapShowsNone restarts a node that cannot learn the slot map. go-redis would adopt an empty
// reply, and then fail every command with "cluster has no nodes". After an error, it asks another node.
func TestNodeWithoutMapShowsNone(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{})
		for node := range c.Len() {
			e2e.Must(t, c.Kill(node))
		}
		e2e.Must(t, c.Restart(0))
		e2e.Eventually(t, "the node has loaded", func() error {
			_, err := e2e.Ask(c.Addr(0), "CLUSTER", "MYID")
			return err
		})
		for _, view := range []string{"SLOTS", "SHARDS"} {
			if r, err := e2e.Ask(c.Addr(0), "CLUSTER", view); err == nil && len(r.Elems) == 0 {
				t.Errorf("CLUSTER %s is empty", view)
			}
		}
	})
}
