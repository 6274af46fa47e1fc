package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// shardLeaders returns how many shards with slots each node leads. It fails if a shard is not led
// by its preferred node.
func shardLeaders(addr string) (leads map[string]int, err error) {
	r, err := e2e.Ask(addr, "CLUSTER", "STATE")
	if err != nil {
		return nil, err
	}
	var state struct {
		Groups []struct {
			ID                int
			Slots             []struct{}
			Leader, Preferred string
		}
	}
	if err := json.Unmarshal(r.Str, &state); err != nil {
		return nil, err
	}
	leads = map[string]int{}
	for _, g := range state.Groups {
		if len(g.Slots) == 0 {
			continue
		}
		if leads[g.Leader]++; g.Leader != g.Preferred {
			return nil, fmt.Errorf("group %d is led by %q, not by %s", g.ID, g.Leader, g.Preferred)
		}
	}
	return leads, nil
}

// groupsOf returns the number of shards, including those without slots.
func groupsOf(addr string) (n int, err error) {
	r, err := e2e.Ask(addr, "CLUSTER", "STATE")
	var state struct{ Groups []struct{} }
	if err == nil {
		err = json.Unmarshal(r.Str, &state)
	}
	return len(state.Groups) - 1, err // Exclude the control group.
}

// TestClusterShards changes the number of shards, which are led by one node or by all. A standard
// client library sees no error, and every command runs once. A node without slots remains a primary
// and runs keyless scripts.
func TestClusterShards(t *testing.T) {
	cli := e2e.Tool(t, "redis-cli")
	t.Parallel()
	c := startPatientCluster(t, "--quorate-initial-groups", "1")
	for i := range c.Len() { // From now on, every node must be a primary.
		e2e.Must(t, c.Divide(t.Context(), 1))
		e2e.Eventually(t, "scripts without keys run", func() error { return runsScripts(c.Addr(i)) })
	}
	w := writeToSlots(c, 6)
	over, scripts := make(chan struct{}), sync.WaitGroup{}
	for i := range c.Len() {
		scripts.Go(func() { // ends with over
			conn, err := wire.Dial(t.Context(), c.Addr(i), e2e.Timeout)
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			for {
				select {
				case <-over:
					return
				default:
				}
				if r, err := conn.Do("EVAL", "return 7", "0"); err != nil || string(r.Raw) != ":7\r\n" && !strings.HasPrefix(string(r.Raw), "-TRYAGAIN ") {
					t.Errorf("a script without keys at node %d: %q, %v", i, r.Raw, err)
					return
				}
			}
		})
	}
	for _, step := range []struct {
		shards    int
		placement string
		leading   int // nodes
	}{{4, "SPARSE", 3}, {4, "DENSE", 1}, {2, "DENSE", 1}, {2, "SPARSE", 2}, {5, "DENSE", 1}, {1, "SPARSE", 1}} {
		e2e.Must(t, c.Divide(t.Context(), step.shards))
		e2e.Text(t, c.Addr(step.shards%c.Len()), "CLUSTER", "MIGRATION", "PLACEMENT", step.placement)
		e2e.Eventually(t, fmt.Sprintf("%d shards are %s", step.shards, step.placement), func() error {
			leads, err := shardLeaders(c.Addr(0))
			if err != nil || len(leads) != step.leading {
				return fmt.Errorf("%v, %w", leads, err)
			}
			return nil
		})
	}
	e2e.Eventually(t, "groups that nobody needs end", func() error {
		if n, err := groupsOf(c.Addr(0)); err != nil || n != c.Len() {
			return fmt.Errorf("%d groups of %d nodes, %w", n, c.Len(), err)
		}
		return nil
	})
	close(over)
	scripts.Wait()
	w.finish(t, true)
	for _, err := range w.errors {
		t.Errorf("a client saw: %v", err)
	}
	keysOnce(t, c, len(w.acked))
	clusterIsClean(t, cli, c)
	e2e.AwaitEqualReplicas(t, c)
}

func runsScripts(addr string) error {
	r, err := e2e.Ask(addr, "EVAL", "return 7", "0")
	if err == nil && string(r.Raw) != ":7\r\n" {
		err = fmt.Errorf("%q", r.Raw)
	}
	return err
}
