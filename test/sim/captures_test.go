package sim

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
)

// createCapture captures all keys in the stream "s".
func (c *cluster) createCapture() {
	c.t.Helper()
	def := &catalog.Capture{Name: "s", Values: 100, Keep: catalog.DefaultKeep}
	if err := c.nodeAt(0).Captures.Create(c.t.Context(), def, 0); err != nil {
		c.t.Fatal(err)
	}
}

var capturedChange = regexp.MustCompile(` key \S+ (\w+) \S+ event .*? value \S+ (\d+)`)

// checkCounters checks that the stream, up to its head, has each value of the counters a, b and c
// once and in order, and no reset but the first.
func (c *cluster) checkCounters(at int) {
	c.t.Helper()
	head, err := c.nodeAt(at).Captures.Head(c.t.Context(), 0, "s")
	if err != nil {
		c.t.Fatal(err)
	}
	entries, seen := pipelined(c.nodeAt(at), opOf("XRANGE", "s", "-", head.String()))[0], map[string]int{}
	for _, m := range capturedChange.FindAllStringSubmatch(entries, -1) {
		if seen[m[1]]++; fmt.Sprint(seen[m[1]]) != m[2] {
			c.t.Fatalf("change %d of %s has the value %s", seen[m[1]], m[1], m[2])
		}
	}
	for _, key := range []string{"a", "b", "c"} {
		if now := pipelined(c.nodeAt(at), opOf("GET", key))[0]; !strings.HasSuffix(now, fmt.Sprint(" ", seen[key])) {
			c.t.Fatalf("%s is %s, but the stream has %d changes", key, now, seen[key])
		}
	}
	if n := strings.Count(entries, "reset"); n != 1 {
		c.t.Fatalf("the stream has %d resets", n)
	}
}

// incrementCounters changes the counters one by one, and in a transaction.
func (c *cluster) incrementCounters(at int) {
	pipelined(c.nodeAt(at), opOf("EVAL", "for _, k in ipairs(KEYS) do redis.call('INCR', k) end", "3", "a", "b", "c"),
		opOf("INCR", "a"), opOf("INCR", "b"), opOf("INCR", "c"))
}

// TestCaptureHead checks guarantee C5, and that outboxes drain.
func TestCaptureHead(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.createCapture()
		for i := range c.members {
			c.slowly(i)
		}
		for i := range 9 {
			c.incrementCounters(i % 3)
			c.checkCounters(i % 3)
		}
		c.wait("empty outboxes", time.Minute, func() bool {
			list, _ := c.nodeAt(0).Captures.List(t.Context())
			return len(list) == 1 && list[0].State == "active" && list[0].Backlog == 0
		})
	})
}

// TestCaptureThroughFaults checks guarantees C1, C2 and C7 while nodes crash and the number of shards
// changes.
func TestCaptureThroughFaults(t *testing.T) {
	onShards(t, 1, rules.Newest, func(t *testing.T, c *cluster) {
		c.createCapture()
		for _, shards := range []int{4, 2, 3, 1} {
			var writer sync.WaitGroup
			stop := make(chan struct{})
			writer.Go(func() {
				for {
					select {
					case <-stop:
						return
					case <-time.After(50 * time.Millisecond):
						c.incrementCounters(0)
					}
				}
			})
			c.setShards(shards)
			c.crash(1 + shards%2)
			time.Sleep(3 * time.Second)
			c.start(1 + shards%2)
			c.divided(shards)
			close(stop)
			writer.Wait()
			c.checkCounters(0)
		}
	})
}

func TestCaptureResetsAfterNotedLoss(t *testing.T) {
	checkResetAfter(t, func(_, follower *node.Node, shard uint32) { follower.Captures.ReportLoss(follower.Groups()[shard]) })
}

// TestCaptureResetsAfterVanishedShard tells a shard of an item that no shard has.
func TestCaptureResetsAfterVanishedShard(t *testing.T) {
	checkResetAfter(t, func(primary, _ *node.Node, shard uint32) {
		var message fsm.CaptureMessage
		g := primary.Groups()[shard]
		g.View(func(m *fsm.Machine) {
			message = wire.AppendNumbers(fsm.HearCatalog(m.Catalog()), m.Catalog().Captures[0].ID, 0)
		})
		message = capture.Vector{{Source: 1, Number: 1}}.Append(message)
		if err := g.Propose(&fsm.Unit{Ops: []fsm.Op{message.Op()}}); err != nil {
			t.Error(err)
		}
	})
}

// checkResetAfter checks that a loss in one shard causes a reset, after which the capture continues.
func checkResetAfter(t *testing.T, lose func(primary, follower *node.Node, shard uint32)) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.createCapture()
		shard, primary := c.coordinator()
		follower := c.nodeAt((primary + 1) % 3)
		lose(c.nodeAt(primary), follower, shard)
		c.wait("a reset", time.Minute, func() bool {
			return strings.Contains(pipelined(follower, opOf("XRANGE", "s", "-", "+"))[0], "recovery")
		})
		if _, err := follower.Captures.Head(t.Context(), 0, "s"); err != nil {
			t.Fatal(err)
		}
		c.incrementCounters(0)
		c.wait("the later changes", time.Minute, func() bool {
			return strings.Count(pipelined(follower, opOf("XRANGE", "s", "-", "+"))[0], "incrby") == 6
		})
	})
}

// TestCaptureDelaysWriters sends short pipelines whose entries exceed the limit of a backlog.
func TestCaptureDelaysWriters(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		def := &catalog.Capture{Name: "{c}s", Values: catalog.MaxValues, Keep: catalog.MinKeep}
		if err := c.nodeAt(0).Captures.Create(t.Context(), def, 0); err != nil {
			t.Fatal(err)
		}
		const size = catalog.MaxValues - 1000
		var writers sync.WaitGroup
		for at, key := range []string{"{a}1", "{a}2", "b"} {
			c.slowly(at)
			ops := []fsm.Op{opOf("SETRANGE", key, fmt.Sprint(size-1), "x")}
			for range fsm.MaxBacklog/size + 4 {
				ops = append(ops, opOf("APPEND", key, "x"))
			}
			writers.Go(func() {
				for i, reply := range pipelined(c.nodeAt(at), ops...) {
					if reply != fmt.Sprint(":", size+i) {
						t.Errorf("write %d to %s: %s", i, key, reply)
						return
					}
				}
			})
		}
		writers.Wait()
	})
}
