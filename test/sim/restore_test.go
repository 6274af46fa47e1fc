package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// stage stages a restore in which one key of each shard has the ID as its value. Padding precedes one of
// them, so that its shard needs several entries for the load.
func (c *cluster) stage(id uint64) {
	r, ctx := c.nodeAt(0).Restores, c.t.Context()
	var all []staging.Status
	c.wait("a restore to begin", time.Minute, func() bool { shards, err := r.Begin(ctx, id); all = shards; return err == nil })
	for _, st := range all {
		var stream bytes.Buffer
		e := staging.NewEncoder(&stream, &staging.Definitions{})
		add := func(key, value string) {
			slot := hashslot.Of([]byte(key))
			if slices.ContainsFunc(st.Slots, func(r [2]uint16) bool { return r[0] <= slot && slot <= r[1] }) {
				c.must(e.Key(0, &rdb.Record{Key: []byte(key), Value: keyspace.NewString([]byte(value)), Idle: -1, Freq: -1}))
			}
		}
		add("{"+onePerShard[id%4]+"}padding", strings.Repeat("x", 2<<20))
		for _, key := range onePerShard {
			add(key, fmt.Sprint(id))
		}
		c.must(e.Close())
		c.wait("a write", time.Minute, func() bool { return r.Write(ctx, id, st.Shard, 0, stream.Bytes()) == nil })
	}
}

func readShards() fsm.Op { return opOf(append([]string{"MGET"}, onePerShard...)...) }

func restoredBy(id uint64) string { return "*4" + strings.Repeat(fmt.Sprint(" $1 ", id), 4) }

// TestCrashDuringRestore kills a node during the switch or the load, while clients read.
func TestCrashDuringRestore(t *testing.T) {
	for _, shards := range []int{1, 4} {
		r := rand.New(rand.NewPCG(seeds.New(t), 0))
		onShards(t, shards, rules.Newest, func(t *testing.T, c *cluster) {
			c.eventually(0, txOnAllShards(nil, "SET", "0"))
			for _, m := range c.members {
				m.held.Store(int64(10 * time.Millisecond))
			}
			for id, old := uint64(1), restoredBy(0); id <= 6; id++ {
				c.stage(id)
				victim, driver := r.IntN(3), c.nodeAt(r.IntN(3))
				survivor := c.nodeAt((victim + 1) % 3)
				var clients sync.WaitGroup
				var refused error
				clients.Go(func() { _, refused = driver.Restores.Commit(t.Context(), id) })
				for i := range 40 {
					clients.Go(func() {
						time.Sleep(time.Duration(i) * 3 * time.Millisecond)
						if got := pipelined(survivor, readShards())[0]; got[0] != '-' && got != old && got != restoredBy(id) {
							t.Errorf("restore %d: a client has read %s", id, got)
						}
					})
				}
				time.Sleep(time.Duration(r.IntN(20*shards+20)) * time.Millisecond)
				c.crash(victim)
				clients.Wait()
				c.wait("the outcome", time.Minute, func() bool {
					all, err := survivor.Restores.Abort(t.Context(), id)
					if refused == nil || slices.ContainsFunc(all, func(st staging.Status) bool { return st.Phase.Committed() }) {
						old = restoredBy(id)
					}
					return err == nil
				})
				if got := c.eventually((victim+1)%3, readShards()); got != old {
					t.Fatalf("restore %d: got %s, want %s", id, got, old)
				}
				c.start(victim)
				c.settled()
			}
		})
	}
}

// Staged data pauses a migration until it is abandoned.
func TestAbandonedRestore(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		c.eventually(0, txOnAllShards(nil, "SET", "0"))
		c.stage(1)
		time.Sleep(50 * time.Second)
		began := time.Now()
		c.setShards(2)
		if _, err := c.nodeAt(1).Restores.Commit(t.Context(), 1); err == nil || time.Since(began) < 9*time.Second {
			t.Errorf("after %v, the commit returns %v", time.Since(began), err)
		}
		c.expectReplies(2, restoredBy(0), readShards())
	})
}

// A new primary sets its thresholds before it serves, so that must not wait for the load.
func TestConfigureUnderLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(i int, o *node.Options) {
			o.Plain, o.InitialGroups = true, 1
			o.Limits = func() map[string]int { return map[string]int{"hash-max-listpack-entries": 100 + i} }
		})
		defer c.close()
		c.settled()
		c.stage(1)
		for _, m := range c.members {
			m.held.Store(int64(10 * time.Millisecond))
		}
		primary := c.ledBy()
		c.must(c.nodeAt(primary).Groups()[1].Propose(&fsm.Unit{Ops: []fsm.Op{fsm.SwitchStage(1, 1, false)}}))
		c.crash(primary)
		if got := c.eventually((primary+1)%3, readShards()); got != restoredBy(1) {
			t.Errorf("got %s", got)
		}
	})
}
