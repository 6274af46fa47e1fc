package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestBridge: two nodes can't reach each other, and a third reaches both. Clients reach all of them, so each node sends them to the
// leader, also if it doesn't hear it.
func TestBridge(t *testing.T) {
	for _, nodes := range []int{3, 6} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { bridge(t, nodes) })
		})
	}
}

func bridge(t *testing.T, nodes int) {
	c := newCluster(t, nodes, 1, nil)
	defer c.close()
	keys := make([]string, nodes) // of the group that each node leads
	c.wait("each node leads a group", time.Minute, func() bool {
		for i := range nodes {
			keys[i] = ""
			for id, g := range c.nodeAt(i).Groups() {
				for k := 0; g.Serving() != 0 && keys[i] == "" && c.served(); k++ {
					if key := fmt.Sprint("bridge:", k); c.nodeAt(i).Map().Slots[hashslot.Of([]byte(key))] == id {
						keys[i] = key
					}
				}
			}
			if keys[i] == "" {
				return false
			}
		}
		return true
	})
	first := 0 // who says which nodes have failed
	for i := range nodes {
		if c.nodeAt(i).Control().Serving() != 0 {
			first = i
		}
	}
	a, b := fmt.Sprint("n", first), fmt.Sprint("n", (first+1)%nodes)
	c.net.Cut(a, b)
	c.net.Cut(b, a)
	for range 100 {
		time.Sleep(100 * time.Millisecond)
		for i := range nodes {
			for leader, key := range keys {
				began := time.Now()
				reply, redirected, err := do(c.nodeAt(i), "SET", key, "x")
				took := time.Since(began)
				switch {
				case i == leader && (err != nil || reply != "+OK\r\n"):
					t.Errorf("the leader n%d: %q, %v", i, reply, err)
				case i != leader && (!redirected || !strings.HasSuffix(reply, fmt.Sprintf(" n%d:7000", leader))):
					t.Errorf("n%d for a key of n%d: %q, %v after %v", i, leader, reply, err, took)
				case took > 100*time.Millisecond:
					flaky.Errorf(t, "n%d for a key of n%d: %q after %v", i, leader, reply, took)
				}
			}
		}
		if t.Failed() {
			return
		}
	}
	for _, node := range c.nodeAt(first).Map().Nodes {
		if node.Failed {
			t.Errorf("%s counts as failed, and most nodes reach it", node.Host)
		}
	}
}

// TestBridgeInPlainMode breaks the link between the primaries of two shards. The third node takes over
// both, so that all nodes serve all keys without an error. The shards return when the link does.
func TestBridgeInPlainMode(t *testing.T) {
	for name, breakLink := range map[string]func(c *cluster, a, b string, broken bool){
		"both directions": func(c *cluster, a, b string, broken bool) {
			if !broken {
				c.net.Rejoin(a)
				return
			}
			c.net.Cut(a, b)
			c.net.Cut(b, a)
		},
		"firewall": func(c *cluster, a, b string, broken bool) {
			c.net.Firewall(a, b, broken)
			c.net.Reset(a, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { bridgeInPlainMode(t, breakLink) })
		})
	}
}

func bridgeInPlainMode(t *testing.T, breakLink func(c *cluster, a, b string, broken bool)) {
	c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) { o.Plain, o.InitialGroups = true, 3 })
	defer c.close()
	primaries := func() (leads [3]int) {
		for i := range leads {
			for _, g := range c.nodeAt(i).Groups() {
				if g.Serving() != 0 {
					leads[i]++
				}
			}
		}
		return leads
	}
	c.wait("the cluster is complete", time.Minute, func() bool { return c.served() && c.complete() })
	c.wait("each node is the primary of some slots", time.Minute, func() bool {
		m := c.nodeAt(0).Map()
		return primaries() == [3]int{1, 1, 1} && !slices.ContainsFunc(m.GroupIDs(), func(id uint32) bool { return len(m.RangesOf(id)) == 0 })
	})
	leadsControl := func(i int) bool { return c.nodeAt(i).Control().Serving() != 0 }
	bridge := 0
	if leadsControl(0) {
		bridge = 1
	}
	a, b := c.members[(bridge+1)%3].name, c.members[(bridge+2)%3].name
	breakLink(c, a, b, true)
	for n := 1; n <= 20; n++ {
		var replies []<-chan string
		for i := range 30 {
			replies = append(replies, c.later(i%3, fmt.Sprint("INCR key", i)))
		}
		for i, reply := range replies {
			if got := <-reply; got != fmt.Sprintf(":%d\r\n", n) {
				t.Fatalf("write %d of key %d got %q", n, i, got)
			}
		}
		if leads := primaries(); n > 3 && leads[bridge] != 3 { // The first may precede a transfer.
			t.Fatalf("after write %d, the nodes lead %v shards", n, leads)
		}
		time.Sleep(time.Second)
	}
	if !leadsControl(bridge) {
		t.Error("one node cannot reach the primary of the slot map")
	}
	breakLink(c, a, b, false)
	c.wait("a shard returns", time.Minute, func() bool { return primaries()[bridge] < 3 })
}

// TestSilentNode: a machine without power closes no connection, and counts as failed nevertheless.
func TestSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		c.wait("all slots are served", time.Minute, c.served)
		c.net.Isolate("n1")
		began := time.Now()
		c.wait("the node counts as failed", time.Minute, func() bool {
			for _, node := range c.nodeAt(0).Map().Nodes {
				if node.Host == "n1" && node.Failed {
					return true
				}
			}
			return false
		})
		if took := time.Since(began); took > 6*time.Second {
			flaky.Errorf(t, "it counted as failed after %v", took)
		}
	})
}
