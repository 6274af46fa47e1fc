package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// TestMoves has slots change their group all the time while registers are read and written and nodes crash, pause, lose messages and
// are cut off. Every answer must fit one order of the operations, and afterwards each key is in one group.
func TestMoves(t *testing.T) {
	for i := range (*runsFlag + 1) / 2 {
		seed := *seedFlag
		if seed == 0 {
			seed = seeds.New(t)
		}
		t.Run(fmt.Sprint("run", i), func(t *testing.T) {
			t.Logf("seed %d (-sim.seed=%d)", seed, seed)
			var w *workload
			synctest.Test(t, func(t *testing.T) { w = movesRun(t, seed) })
			w.check(t)
		})
	}
}

func movesRun(t *testing.T, seed uint64) *workload {
	c := newCluster(t, 3, seed, func(_ int, o *node.Options) { o.Group = smallSnapshots })
	defer c.close()
	c.movable()
	w := c.run(8, seed)
	x := &mover{c: c, r: rand.New(rand.NewPCG(seed, 11)), stop: make(chan struct{}), done: make(chan struct{})}
	go x.run() // ends with x.stop
	for end := time.Now().Add(*timeFlag); time.Now().Before(end); {
		time.Sleep(time.Duration(50+c.rng.IntN(1500)) * time.Millisecond)
		undo := c.fault()
		time.Sleep(time.Duration(50+c.rng.IntN(2000)) * time.Millisecond)
		undo()
	}
	close(x.stop)
	<-x.done
	c.wait("calm after the faults", time.Minute, c.served)
	w.finish(200)
	c.movesEnd()
	c.oneOwner()
	c.settled()
	t.Logf("%d moves, %d slots of them arrived", x.begun, x.arrived())
	if x.arrived() < 1000 {
		flaky.Errorf(t, "hardly any slots have moved: that proves nothing")
	}
	return w
}

// movable waits until slots may change their group.
func (c *cluster) movable() {
	c.wait("all slots served", time.Minute, c.served)
	c.wait("slots may move", time.Minute, func() bool { return c.nodeAt(0).Level().Has(rules.MovesSlots) })
}

// mover has slots moved.
type mover struct {
	c          *cluster
	r          *rand.Rand
	begun      int
	stop, done chan struct{}
}

func (x *mover) run() {
	defer close(x.done)
	for {
		select {
		case <-x.stop:
			return
		case <-time.After(time.Duration(x.r.IntN(300)) * time.Millisecond):
		}
		n := x.c.nodeAt(x.r.IntN(len(x.c.members)))
		if n == nil || n.Map().Cluster == "" {
			continue
		}
		ids := n.Map().NodeIDs()
		first := x.r.IntN(hashslot.Count)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		// An error is a part of the game: the node may know no control group, or the slots may be on their way.
		id, err := n.Slots.MoveSlots(ctx, ids[x.r.IntN(len(ids))], []slots.Range{{First: first, Last: min(first+x.r.IntN(6000), hashslot.Count-1)}}, 0)
		if err == nil {
			x.begun++
			switch x.r.IntN(8) {
			case 0:
				_ = n.Slots.CancelMove(ctx, id)
			case 1:
				_ = n.Slots.SteerMove(ctx, id, 0, true)
				_ = n.Slots.SteerMove(ctx, id, 1<<20, false)
			}
		}
		cancel()
	}
}

// arrived returns how many slots aren't in the group that had them first.
func (x *mover) arrived() (n int) {
	m := x.c.nodeAt(0).Map()
	for slot, group := range m.Slots {
		if int(group) != slot*len(x.c.members)/hashslot.Count+1 {
			n++
		}
	}
	return n
}

// movesEnd waits until nothing moves.
func (c *cluster) movesEnd() {
	c.wait("the moves end", 3*time.Minute, func() bool {
		for _, mv := range c.nodeAt(0).Map().Moves {
			if mv.Paused && mv.Ended == 0 {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				_ = c.nodeAt(0).Slots.SteerMove(ctx, mv.ID, 0, false) // it is looked at again
				cancel()
			}
			if mv.Ended == 0 {
				return false
			}
		}
		return true
	})
}

// oneOwner waits until each group serves what the map says, nothing is sealed or awaited, and each key is in the group of its slot,
// in no other.
func (c *cluster) oneOwner() {
	problem := ""
	defer func() {
		if problem != "" {
			c.t.Logf("%s", problem)
		}
	}()
	c.wait("each key in one group", time.Minute, func() bool {
		problem = ""
		m := c.nodeAt(0).Map()
		for i := range c.members {
			for id, g := range c.nodeAt(i).Groups() {
				if g.Serving() == 0 {
					continue
				}
				g.View(func(mm *fsm.Machine) {
					owned, _ := mm.Owned()
					if sealed, _ := mm.Transfer.Sealed(); sealed != nil || len(mm.Transfer.Takes()) > 0 {
						problem = fmt.Sprintf("group %d has sealed slots, or awaits keys: %q", id, mm.Transfer.Takes())
					}
					for slot := range uint16(hashslot.Count) {
						its := m.Slots[slot] == id
						if owned.Has(slot) != its || !its && mm.Keyspace().KeysInSlot(slot) > 0 {
							problem = fmt.Sprintf("slot %d is group %d's: group %d serves it: %t, and has %d keys", slot, m.Slots[slot], id, owned.Has(slot), mm.Keyspace().KeysInSlot(slot))
							return
						}
					}
				})
			}
		}
		return problem == ""
	})
}

// TestMovedKeyStaysExpired: a key that somebody has seen expired doesn't come back in a group whose leader's clock is behind.
func TestMovedKeyStaysExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, func(i int, o *node.Options) {
			if i > 0 {
				o.Group = func(g *store.GroupOptions) {
					g.Wall = func() int64 { return time.Now().Add(-time.Hour).UnixMilli() }
				}
			}
		})
		defer c.close()
		c.movable()
		first := c.nodeAt(0)
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		first.Groups()[1].SetActiveExpire(false)
		ask := func(n *node.Node, args ...string) string {
			reply, redirected, err := do(n, args...)
			if err != nil || redirected {
				t.Fatalf("%q: %q, %v", args, reply, err)
			}
			return reply
		}
		ask(first, "SET", key, "v", "PX", "50")
		slot := int(hashslot.Of([]byte(key)))
		time.Sleep(100 * time.Millisecond)
		// Read between writes it isn't deleted.
		var ops []fsm.Op
		for _, line := range []string{"SET {" + key + "}2 v", "GET " + key} {
			words := bytes.Fields([]byte(line))
			ops = append(ops, fsm.Op{Cmd: byName[string(words[0])], Args: words, Slot: slot})
		}
		w := &resp.Writer{Proto: 2}
		if err := first.Groups()[1].Do(&fsm.Unit{Ops: ops, Reply: w}); err != nil || string(w.Buf) != "+OK\r\n$-1\r\n" {
			t.Fatalf("GET before: %q, %v", w.Buf, err)
		}
		keys := 0
		first.Groups()[1].View(func(m *fsm.Machine) { keys = m.Keyspace().KeysInSlot(uint16(slot)) })
		if keys != 2 {
			t.Fatalf("%d keys: the one that has expired should still be there", keys)
		}
		id, err := first.Slots.MoveSlots(t.Context(), c.nodeAt(1).ID(), []slots.Range{{First: slot, Last: slot}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := first.Slots.AwaitMove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		c.wait("node 1 has the map", time.Minute, func() bool { return c.nodeAt(1).Map().MoveOf(id).Ended != 0 })
		if reply := ask(c.nodeAt(1), "GET", key); reply != "$-1\r\n" {
			t.Errorf("GET after: %q", reply)
		}
	})
}
