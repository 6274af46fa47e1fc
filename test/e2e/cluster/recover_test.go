package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestRecover loses all nodes but one, including their disks. The survivor becomes a new cluster
// with all keys, and new nodes join it.
func TestRecover(t *testing.T) {
	for _, o := range []harness.Options{
		{Kind: harness.Quorate{Cluster: true}, Nodes: 3},
		{Kind: harness.Quorate{Plain: true}, Nodes: 3},
		{Kind: harness.Quorate{Plain: true}, Nodes: 5},
	} {
		t.Run(fmt.Sprintf("%+v of %d", o.Kind, o.Nodes), func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, o)
			last := o.Nodes - 1
			const keys = 200
			for i := range keys {
				e2e.OnCluster(t, c.Addr(last), "SET", fmt.Sprint("key:", i), fmt.Sprint("value:", i))
			}
			e2e.OnCluster(t, c.Addr(last), "CHANGES", "CREATE", "changes")
			complete := func(addr string) {
				e2e.Eventually(t, "the cluster is complete", func() error {
					info, err := e2e.AskWithRetry(addr, "INFO", "quorate")
					if err == nil && !strings.Contains(string(info.Str), "cluster_complete:yes") {
						err = fmt.Errorf("%.300s", info.Str)
					}
					return err
				})
			}
			complete(c.Addr(last))
			awaitApplied(t, c, last)
			for i := range o.Nodes {
				e2e.Must(t, c.Kill(i))
			}
			for i := range last {
				e2e.Must(t, c.Wipe(i))
			}
			binary, err := harness.Binary()
			e2e.Must(t, err)
			out, err := e2e.RunTool("no\n", binary, "recover", "--dir", c.Node(last).Dir())
			if err == nil || !strings.Contains(out, "nothing was changed") || !strings.Contains(out, fmt.Sprint("1 of ", o.Nodes)) {
				t.Fatalf("without a yes: %v\n%s", err, out)
			}
			out, err = e2e.RunTool("yes\n", binary, "recover", "--dir", c.Node(last).Dir())
			if err != nil || !strings.Contains(out, "before-recovery-") {
				t.Fatalf("%v\n%s", err, out)
			}
			e2e.Must(t, c.Restart(last))
			e2e.Must(t, c.WaitReady(t.Context()))
			all := func() {
				t.Helper()
				for i := range keys {
					if got := e2e.OnCluster(t, c.Addr(last), "GET", fmt.Sprint("key:", i)); string(got.Str) != fmt.Sprint("value:", i) {
						t.Fatalf("key %d is %q", i, got.Raw)
					}
				}
			}
			all()
			e2e.Eventually(t, "the capture has a reset", func() error {
				if entries := e2e.OnCluster(t, c.Addr(last), "XRANGE", "changes", "-", "+"); !strings.Contains(string(entries.Raw), "recovery") {
					return fmt.Errorf("%q", entries.Raw)
				}
				return nil
			})
			for i := range last {
				e2e.Must(t, c.Restart(i))
			}
			e2e.Eventually(t, "all have joined", func() error {
				state, err := e2e.AskWithRetry(c.Addr(last), "CLUSTER", "STATE")
				if n := strings.Count(string(state.Str), `"hostname"`); err == nil && n != o.Nodes {
					err = fmt.Errorf("%d nodes", n)
				}
				return err
			})
			complete(c.Addr(last))
			all()
		})
	}
}

// awaitApplied waits until a node has applied the same entries as all others. A write needs only a
// majority, and cluster_complete is a periodic report that may predate it.
func awaitApplied(t *testing.T, c *harness.Cluster, node int) {
	t.Helper()
	e2e.Eventually(t, "the node has all writes", func() error {
		own, err := e2e.GroupInfo(c.Addr(node))
		if err != nil {
			return err
		}
		for _, addr := range c.Addrs() {
			groups, err := e2e.GroupInfo(addr)
			if err != nil {
				return err
			}
			for name, g := range groups {
				if own[name]["applied"] != g["applied"] {
					return fmt.Errorf("%s is %v, and %v at %s", name, own[name], g, addr)
				}
			}
		}
		return nil
	})
}
