package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/test/seeds"
)

// TestEvictionBeforeWrites writes random batches to a full shard. A batch shares its entry with the
// evictions that it needs, and waits only if one entry cannot evict enough.
func TestEvictionBeforeWrites(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	synctest.Test(t, func(t *testing.T) {
		const value, slack = 1000, 4000 // The last write of a batch may exceed the limit.
		limit, memory := fsm.MemoryLimit{Max: fsm.StartupMemory + 600*value, Policy: fsm.AllKeysRandom, Tenacity: 1}, &fsm.Memory{}
		memory.Store(limit)
		g := openGroups(t, 1, func(o *GroupOptions) { o.Machine.Memory, o.Machine.Cluster = memory, false })[0]
		keys := 0
		write := func(n int) (entries uint64) {
			u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}
			for range n {
				keys++
				u.Ops = append(u.Ops, opOf(fmt.Sprintf("SET key:%06d %s", keys, strings.Repeat("x", value))))
			}
			synctest.Wait()
			before := g.lastIndex()
			must(t, g.Do(u))
			if used := g.Eviction.UsedMemory(); u.Reply.Errors > 0 || used > limit.Max+slack+int64(n)*value/8 {
				t.Fatalf("%d writes: %d errors, and %d bytes over the limit", n, u.Reply.Errors, used-limit.Max)
			}
			return u.Index - before
		}
		for !g.Eviction.CanEvict() || g.stats.Evicted.Load() == 0 {
			write(50)
		}
		for range 20 {
			// A small batch needs less than one entry's evictions, and a large one two or three.
			small, large := 2+r.IntN(limit.KeysPerEntry()/2), limit.KeysPerEntry()*3/2+r.IntN(limit.KeysPerEntry())
			if entries := write(small); entries != 1 {
				t.Fatalf("%d writes took %d entries", small, entries)
			}
			if entries := write(large); entries < 2 || entries > 3 {
				t.Fatalf("%d writes took %d entries", large, entries)
			}
		}

		// Without writes, the shard evicts in the background if its policy allows that.
		limit.Max -= 300 * value
		for _, limit.Policy = range []fsm.Policy{fsm.NoEviction, fsm.VolatileLRU, fsm.AllKeysLRU} {
			memory.Store(limit)
			can := limit.Policy == fsm.AllKeysLRU
			if g.Eviction.CanEvict() != can || g.OutOfMemory() == can {
				t.Errorf("policy %v: can evict %v, out of memory %v", limit.Policy, g.Eviction.CanEvict(), g.OutOfMemory())
			}
			time.Sleep(3 * time.Second)
			total, current := g.Eviction.Exceeded()
			if within := g.Eviction.UsedMemory() <= limit.Max; within != can || g.Short() || (current == 0) != can || total < time.Second {
				t.Errorf("policy %v: within the limit %v, short %v, exceeded for %v of %v", limit.Policy, within, g.Short(), current, total)
			}
		}
	})
}
