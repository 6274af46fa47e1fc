package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// TestEvictionSearch takes a full cache through random bursts, limits and failures. After each step:
//
//   - No write was refused, and no node was far above its limit.
//   - All nodes return to their limits. If keys were evicted, one of the nodes is still nearly full.
//   - The keys that the policy should keep have survived, whichever shard has them.
//
// For a longer search, use -count with QUORATE_SEED=new.
func TestEvictionSearch(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startCache(t, nodes, rand.New(rand.NewPCG(seeds.New(t), 0)))
				steps := []func(){c.burst, c.burst, c.resize, c.resize, c.addValuable, c.stopOrStart}
				c.check(c.fill)
				c.check(c.addValuable)
				for range 8 {
					c.check(steps[c.rand.IntN(len(steps))])
				}
			})
		})
	}
}

const (
	leastCacheRoom = 4 << 20
	cacheValue     = 4000
	mostValuable   = leastCacheRoom / cacheValue / 4
)

// A cache is a cluster whose nodes share their memory settings.
type cache struct {
	*cluster
	rand     *rand.Rand
	memory   fsm.Memory
	empty    int64  // The usage of the fullest node without keys.
	payload  string // A value for RESTORE.
	written  int
	valuable []string
}

func startCache(t *testing.T, nodes int, r *rand.Rand) *cache {
	policies := []fsm.Policy{fsm.AllKeysLRU, fsm.AllKeysLFU, fsm.AllKeysRandom, fsm.VolatileLRU,
		fsm.VolatileLFU, fsm.VolatileRandom, fsm.VolatileTTL}
	c, shards := &cache{rand: r}, max(nodes, 2)+r.IntN(3)
	c.memory.Store(fsm.MemoryLimit{Policy: policies[r.IntN(len(policies))], Samples: 5, Tenacity: 10})
	t.Logf("%d shards, %s", shards, c.memory.Load().Policy)
	c.cluster = startClusterWith(t, nodes, func(_ int, o *Options) {
		o.InitialGroups = shards
		o.Group = func(g *store.GroupOptions) { g.Machine.Memory = &c.memory }
	})
	c.settle()
	c.empty = c.fullest()
	value := make([]byte, cacheValue)
	for i := range value {
		value[i] = byte(r.Uint32())
	}
	c.run([]string{"SET", "k", string(value)})
	_, dump, _ := strings.Cut(c.run([]string{"DUMP", "k"}), "\r\n")
	c.payload = strings.TrimSuffix(dump, "\r\n")
	c.resize()
	return c
}

func (c *cache) settle() {
	c.wait("all slots are served", c.serves)
	for _, n := range c.nodes {
		c.wait("maxmemory limits nodes", func() bool { return n == nil || placement.LimitsNodeForTest(&n.Memory) })
	}
}

func (c *cache) limit() int64 { return c.memory.Load().Max }

// fullest returns the highest usage among the nodes. It reads the primaries, because followers lag.
func (c *cache) fullest() (most int64) {
	used := map[uint32]int64{}
	for _, n := range c.nodes {
		if n != nil {
			for _, g := range n.Router.Led() {
				used[g.ID()] = g.Eviction.UsedMemory()
			}
		}
	}
	for _, n := range c.nodes {
		if n != nil {
			total := int64(0)
			for id := range n.core.Groups() {
				total += used[id]
			}
			most = max(most, total)
		}
	}
	return most
}

// pipeline runs commands whose keys share a slot, and returns their replies.
func (c *cache) pipeline(pipeline [][]string) (string, error) {
	slot, u := int(hashslot.Of([]byte(pipeline[0][1]))), &fsm.Unit{Reply: &resp.Writer{Proto: 2}}
	for _, args := range pipeline {
		op := fsm.Op{Cmd: commands[args[0]], Slot: slot}
		for _, arg := range args {
			op.Args = append(op.Args, []byte(arg))
		}
		u.Ops = append(u.Ops, op)
	}
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		if g, _ := n.Router.Route(slot); g != nil {
			err := g.Do(u)
			return string(u.Reply.Buf), err
		}
	}
	return "", errors.New("the slot has no primary")
}

// run retries a pipeline until it is answered.
func (c *cache) run(pipeline ...[]string) (replies string) {
	c.wait("commands are answered", func() bool {
		var err error
		replies, err = c.pipeline(pipeline)
		return err == nil
	})
	if strings.Contains(replies, "-OOM") {
		c.t.Errorf("%s was refused", pipeline[0][0])
	}
	return replies
}

// restore returns a command that creates a key that looks old and unused.
func (c *cache) restore(tag int, ttl string) []string {
	c.written++
	args := []string{"RESTORE", fmt.Sprintf("{%d}%d", tag, c.written), ttl, c.payload, "REPLACE"}
	if c.memory.Load().Policy.Ages() {
		return append(args, "IDLETIME", "100000")
	}
	return append(args, "FREQ", "0")
}

func (c *cache) fill() { c.write(2*(c.limit()-c.empty), 1000, 16) }

func (c *cache) burst() {
	c.write(c.rand.Int64N(c.limit()-c.empty), []int{1, 2, 1000}[c.rand.IntN(3)], 4+c.rand.IntN(28))
}

// write adds keys with a number of hash tags, through several concurrent pipelines.
func (c *cache) write(bytes int64, tags, depth int) {
	c.t.Logf("write %d bytes with %d tags in pipelines of %d", bytes, tags, depth)
	first, work := c.rand.IntN(1000), make(chan [][]string, bytes/cacheValue/int64(depth))
	for range cap(work) {
		tag, pipeline := first+c.rand.IntN(tags), make([][]string, depth)
		for i := range pipeline {
			pipeline[i] = c.restore(tag, "10000000")
		}
		work <- pipeline
	}
	close(work)
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for pipeline := range work {
				c.run(pipeline...)
				if used := c.fullest(); used > c.limit()+c.limit()/4 {
					c.t.Errorf("a node uses %d bytes of %d", used, c.limit())
					return
				}
			}
		})
	}
	writers.Wait()
}

// addValuable writes keys to one shard, which expire late and have been read.
func (c *cache) addValuable() {
	tag := c.rand.IntN(1000)
	for range min(mostValuable/2, mostValuable-len(c.valuable)) {
		args := c.restore(tag, "90000000")
		c.run(args)
		c.run([]string{"TOUCH", args[1]})
		c.valuable = append(c.valuable, args[1])
	}
	c.t.Logf("%d valuable keys", len(c.valuable))
}

func (c *cache) resize() {
	l := *c.memory.Load()
	l.Max = c.empty + leastCacheRoom + c.rand.Int64N(2*leastCacheRoom)
	c.t.Logf("maxmemory %d", l.Max)
	c.memory.Store(l)
}

// stopOrStart starts the stopped node, or stops one.
func (c *cache) stopOrStart() {
	defer c.settle()
	for i, n := range c.nodes {
		if n == nil {
			c.t.Logf("start node %d", i)
			c.valuable = nil // It may be full, and lead shards whose reads it has not seen.
			c.start(i)
			return
		}
	}
	if i := c.rand.IntN(len(c.nodes)); len(c.nodes) > 1 {
		c.t.Logf("stop node %d", i)
		c.stop(i)
	}
}

// check runs a step and checks the state that follows.
func (c *cache) check(step func()) {
	running := fmt.Sprint(c.nodes)
	before := c.fullest()
	step()
	for i, n := range c.nodes {
		c.wait("the node is within its limit", func() bool { return n == nil || c.held(i) <= c.limit() })
	}
	kept := c.valuable[:0]
	for _, key := range c.valuable {
		if c.run([]string{"TOUCH", key}) == ":1\r\n" {
			kept = append(kept, key)
		}
	}
	policy := c.memory.Load().Policy
	if policy != fsm.AllKeysRandom && policy != fsm.VolatileRandom && len(kept) < len(c.valuable)*9/10 {
		c.t.Errorf("only %d of %d valuable keys are left", len(kept), len(c.valuable))
	}
	c.valuable = kept
	c.settle()
	if used := c.fullest(); running == fmt.Sprint(c.nodes) && used < min(before, c.limit())-c.limit()/8 {
		c.t.Errorf("the fullest node uses only %d bytes of %d", used, c.limit())
	}
	if c.t.Failed() {
		c.t.FailNow()
	}
}
