package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// limited starts a cluster of three nodes and three groups, whose node i may hold limit(i) bytes of data.
func limited(t *testing.T, policy fsm.Policy, limit func(i int) int64) *cluster {
	return limitedNodes(t, 3, policy, limit)
}

// limitedNodes is like limited, for any number of nodes.
func limitedNodes(t *testing.T, nodes int, policy fsm.Policy, limit func(i int) int64) *cluster {
	t.Helper()
	c := startClusterWith(t, nodes, func(i int, o *Options) {
		memory := &fsm.Memory{}
		memory.Store(fsm.MemoryLimit{Max: limit(i), Policy: policy, Samples: 5, Tenacity: 10})
		o.Group = func(g *store.GroupOptions) { g.Machine.Memory = memory }
	})
	c.wait("all slots are served", c.serves)
	for _, n := range c.nodes {
		c.wait("maxmemory limits nodes", func() bool { return placement.LimitsNodeForTest(&n.Memory) })
	}
	return c
}

// kilobyte writes a kilobyte to a key, as often as it takes until that is answered.
func (c *cluster) kilobyte(key string) (reply string) {
	c.t.Helper()
	c.wait("a write is answered", func() (ok bool) {
		var err error
		reply, err = c.do("SET", key, strings.Repeat("v", 1000))
		return err == nil
	})
	return reply
}

// held returns how much memory the data on a node take.
func (c *cluster) held(i int) (bytes int64) {
	for _, g := range c.nodes[i].core.Groups() {
		bytes += g.Eviction.UsedMemory()
	}
	return bytes
}

const (
	emptyGroups = 3 * fsm.StartupMemory
	limitRoom   = 300 << 10 // for a good two hundred keys
)

// TestNodeEvicts: a node with several groups stays below maxmemory, and loses no more than it must.
func TestNodeEvicts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		limit := int64(emptyGroups + limitRoom)
		c := limited(t, fsm.AllKeysLRU, func(int) int64 { return limit })
		for i := range 900 {
			if r := c.kilobyte(fmt.Sprint("k", i)); r != "+OK\r\n" {
				t.Fatalf("SET: %q", r)
			}
			// The last writes of three leaders, of which the others don't know yet.
			if held := c.held(i % 3); held > limit+8<<10 {
				t.Fatalf("after %d keys node %d holds %d bytes of %d", i, i%3, held, limit)
			}
		}
		for i := range c.nodes {
			c.wait("the node is below its limit", func() bool { return c.held(i) <= limit })
			if held := c.held(i); held < limit-limitRoom/4 {
				t.Errorf("node %d holds %d bytes of %d", i, held, limit)
			}
		}
	})
}

// TestNodeEvictsBest: the keys that the policy would evict first go first, whichever group has them.
func TestNodeEvictsBest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := limited(t, fsm.VolatileTTL, func(int) int64 { return emptyGroups + limitRoom })
		set := func(key string, seconds int) {
			c.wait("a write is answered", func() bool {
				r, err := c.do("SET", key, strings.Repeat("v", 1000), "EX", fmt.Sprint(seconds))
				return err == nil && r == "+OK\r\n"
			})
		}
		const early, late = 120, 150
		for i := range early {
			set(fmt.Sprint("{a}", i), 1000+i)
		}
		for i := range late {
			set(fmt.Sprint("k", i), 100_000)
		}
		left := func(format string, n int) (left int) {
			for i := range n {
				c.wait("a read is answered", func() bool {
					r, err := c.do("EXISTS", fmt.Sprintf(format, i))
					if r == ":1\r\n" {
						left++
					}
					return err == nil
				})
			}
			return left
		}
		if late, early := left("k%d", late), left("{a}%d", early); late < 145 || early < 30 || early > 110 {
			t.Errorf("%d keys are left that expire late, and %d that expire early", late, early)
		}
	})
}

// TestNodeRefuses: without eviction the node's limit is what writes are refused at, whatever group they are for, until
// something is deleted.
func TestNodeRefuses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		limit := int64(emptyGroups + limitRoom)
		c := limited(t, fsm.NoEviction, func(int) int64 { return limit })
		refused := func(r string) bool { return strings.HasPrefix(r, "-OOM ") }
		one := "{a}" // one group has nearly all
		for i := 0; !refused(c.kilobyte(fmt.Sprint(one, i))); i++ {
			if held := c.held(i % 3); held > limit+4<<10 {
				t.Fatalf("node %d holds %d bytes of %d", i%3, held, limit)
			}
		}
		for _, key := range []string{"a", "b", "c", "d"} {
			c.wait("other groups refuse writes too", func() bool { return refused(c.kilobyte(key)) })
		}
		for i := range 20 {
			c.wait("a key is deleted", func() bool { _, err := c.do("DEL", fmt.Sprint(one, i)); return err == nil })
		}
		for _, key := range []string{"a", "b", "c", "d"} {
			c.wait("there is room again", func() bool { return !refused(c.kilobyte(key)) })
		}
	})
}

// TestMovedSlotCounts: keys that move to another group are all there, and count at the node's limit as before.
func TestMovedSlotCounts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		limit := int64(emptyGroups + limitRoom)
		c := limited(t, fsm.AllKeysLRU, func(int) int64 { return limit })
		const keys = 80 // for a moment both groups have them
		for i := range keys {
			c.kilobyte(fmt.Sprint("{a}", i))
		}
		slot := int(hashslot.Of([]byte("a")))
		m := c.nodes[0].Map()
		from := m.Serving(slot)
		id, err := c.nodes[0].Slots.MoveSlots(t.Context(), m.Groups[from.ID%3+1].Preferred, []slots.Range{{First: slot, Last: slot}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[0].Slots.AwaitMove(t.Context(), id); err != nil || c.nodes[0].Map().Slots[slot] == from.ID {
			t.Fatalf("the slot hasn't moved: %v", err)
		}
		for i := range keys {
			c.wait("a key is there", func() bool { r, err := c.do("EXISTS", fmt.Sprint("{a}", i)); return err == nil && r == ":1\r\n" })
		}
		for i := range 600 {
			if r := c.kilobyte(fmt.Sprint("k", i)); r != "+OK\r\n" {
				t.Fatalf("SET: %q", r)
			}
			if held := c.held(i % 3); held > limit+8<<10 {
				t.Fatalf("after %d keys node %d holds %d bytes of %d", i, i%3, held, limit)
			}
		}
	})
}

// TestFollowerHasLess: leaders go by the nodes of their followers, too.
func TestFollowerHasLess(t *testing.T) {
	simulate(t, func(t *testing.T) {
		small := int64(emptyGroups + limitRoom)
		c := limited(t, fsm.AllKeysLRU, func(i int) int64 {
			if i == 2 {
				return small
			}
			return small + limitRoom
		})
		for i := range 900 {
			if r := c.kilobyte(fmt.Sprint("k", i)); r != "+OK\r\n" {
				t.Fatalf("SET: %q", r)
			}
		}
		c.wait("the node with the least memory is below its limit", func() bool { return c.held(2) <= small })
		if held := c.held(2); held < small-limitRoom/2 {
			t.Errorf("it holds %d bytes of %d", held, small)
		}
	})
}

// TestMemoryKeepsMeaning: in a cluster from before maxmemory stays the limit of each group until it is set.
func TestMemoryKeepsMeaning(t *testing.T) {
	simulate(t, func(t *testing.T) {
		before := func() rules.Level { return rules.NodeMemory - 1 }
		c := startClusterWith(t, 3, func(_ int, o *Options) { o.MaxLevel = before })
		c.wait("the cluster serves", c.serves)
		f := &followers{inForce: make([]map[string][]byte, 3), cannot: map[int]string{}}
		for i := range c.nodes {
			if n := c.nodes[i]; n.Memory.LimitsNode() || n.Memory.MaxMemory(5) != 15 {
				t.Fatalf("maxmemory limits the node, of which the other nodes know nothing")
			}
			c.stop(i)
			c.opts[i].MaxLevel = nil
			c.start(i)
			f.follow(i, c.nodes[i])
		}
		for _, n := range c.nodes {
			c.wait("the level rises", func() bool { return n.Level().Has(rules.NodeMemory) })
			if n.Memory.LimitsNode() || placement.LimitsNodeForTest(&n.Memory) {
				t.Fatal("maxmemory has another meaning with the new level")
			}
		}
		c.wait("the cluster serves", c.serves)
		set := func(name string, limits bool) {
			t.Helper()
			if err := c.set(0, name, "5"); err != nil {
				t.Fatal(err)
			}
			for i, n := range c.nodes {
				if n.Memory.LimitsNode() != limits || placement.LimitsNodeForTest(&n.Memory) != limits {
					t.Errorf("after CONFIG SET %s maxmemory limits node %d: %v", name, i, n.Memory.LimitsNode())
				}
			}
		}
		set("timeout", false)
		set("maxmemory", true)
	})
}

// TestShardsDoNotRelyOnTinyKeys keeps adding tiny evictable keys beside large permanent ones. Writes
// must be refused, also if only a follower's node is full.
func TestShardsDoNotRelyOnTinyKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = emptyGroups + limitRoom
		for _, others := range []int64{limit, 1000 * limit} {
			c := limited(t, fsm.VolatileLRU, func(i int) int64 { return []int64{limit, others, others}[i] })
			var writers sync.WaitGroup
			for w := range 12 {
				writers.Go(func() {
					i := 0
					c.wait("writes are refused", func() bool {
						i++
						key := fmt.Sprintf("{%d}%d", w, i)
						_, err := c.do("SET", key+"tiny", "v", "EX", "3600")
						return err == nil && strings.HasPrefix(c.kilobyte(key), "-OOM ")
					})
				})
			}
			if writers.Wait(); others == limit && c.held(0) > limit+limitRoom/4 {
				t.Errorf("the node holds %d bytes of %d", c.held(0), limit)
			}
		}
	})
}

// TestShardsEvictKeysThatWereRead fills a shard that has nothing to evict. The keys of the other two
// were read, which their followers do not know.
func TestShardsEvictKeysThatWereRead(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, keys = emptyGroups + limitRoom, 100
		c := limited(t, fsm.VolatileLFU, func(int) int64 { return limit })
		for i := range 2 * keys {
			key := fmt.Sprintf("{%c}%d", 'a'+i%2, i)
			c.kilobyte(key)
			for _, args := range [][]string{{"EXPIRE", key, "3600"}, {"GET", key}, {"GET", key}, {"GET", key}} {
				c.wait("a command is answered", func() bool { _, err := c.do(args...); return err == nil })
			}
		}
		for i := range 2 * keys {
			c.kilobyte(fmt.Sprint("{c}", i))
		}
		c.wait("the node is within its limit", func() bool { return c.held(0) <= limit })
	})
}

// TestDistantPrimaryMakesRoom nearly fills a node with two shards. The primary of the one with the
// better candidates has no replica of the other, and must still evict before writes need the memory.
func TestDistantPrimaryMakesRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit = emptyGroups + limitRoom
		c := limitedNodes(t, 5, fsm.VolatileTTL, func(int) int64 { return limit })
		var idleTag, busyTag string
		full := -1
		c.wait("two such shards have their primaries", func() bool {
			m := c.nodes[0].Map()
			for i := range 400 {
				idleTag, busyTag = fmt.Sprintf("{%d}", i/20), fmt.Sprintf("{%d}", i%20)
				idle, busy := m.Serving(int(hashslot.Of([]byte(idleTag)))), m.Serving(int(hashslot.Of([]byte(busyTag))))
				if idle.Leader == idle.Preferred && slices.Contains(idle.Members, busy.Leader) && !slices.Contains(busy.Members, idle.Leader) {
					full = slices.IndexFunc(c.nodes, func(n *Node) bool { return n.ID() == busy.Leader })
					return true
				}
			}
			return false
		})
		set := func(key, seconds string) {
			c.wait("a write is answered", func() bool {
				r, err := c.do("SET", key, strings.Repeat("v", 1000), "EX", seconds)
				return err == nil && r == "+OK\r\n"
			})
		}
		const idleKeys = 150
		for i := range idleKeys {
			set(fmt.Sprint(idleTag, i), "1000")
		}
		idle := c.nodes[full].Router.GroupOf([]byte(idleTag))
		c.wait("the idle keys are replicated", func() (all bool) {
			idle.View(func(m *fsm.Machine) { all = m.Keyspace().Len() == idleKeys })
			return all
		})
		before := idle.Eviction.UsedMemory()
		for i := 0; c.held(full) < limit-limit/256 && idle.Eviction.UsedMemory() == before; i++ {
			set(fmt.Sprint(busyTag, i), "100000")
		}
		c.wait("the idle shard has evicted", func() bool { return idle.Eviction.UsedMemory() < before })
	})
}

// TestMarginSparesFewVolatileKeys fills most of the margin with permanent keys.
func TestMarginSparesFewVolatileKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const limit, keys = 2 << 20, 20
		c := limitedNodes(t, 1, fsm.VolatileLRU, func(int) int64 { return limit })
		for i := 0; c.held(0) < limit-limit/300; i++ {
			c.kilobyte(fmt.Sprint("permanent", i))
		}
		for i := range keys {
			c.wait("a write is answered", func() bool { _, err := c.do("SET", fmt.Sprint(i), "v", "EX", "3600"); return err == nil })
		}
		for i := range keys {
			if reply, err := c.do("EXISTS", fmt.Sprint(i)); reply != ":1\r\n" {
				t.Fatalf("key %d was evicted: %v", i, err)
			}
		}
	})
}
