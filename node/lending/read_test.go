package lending

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
)

func TestTurnAtEmptyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 1)
		defer c.close()
		n, primary := c.nodes[0], c.leader(1)
		if n == primary {
			n = c.nodes[1]
		}
		if err := primary.l.Do(&fsm.Unit{Ops: []fsm.Op{command("RPUSH", "", "x")}, Reply: &resp.Writer{Proto: 2}}); err != nil {
			t.Fatal(err)
		}
		c.wait("the primary is known", func() bool { return n.Leader(1) != nil })
		meter, isTurn := n.l.ownReads.NewMeter(budget.Repeatable), make(chan bool, 1)
		defer meter.Close()
		place := &fsm.Place{Kind: keyspace.KindList, Turn: func(key string) { isTurn <- key == "" }}
		looks, ok, err := n.l.lookAt(meter, []part{{group: 1, keys: needed("")}}, func() { isTurn <- false }, place)
		if !ok {
			t.Fatal(err)
		}
		defer n.l.unwatch(looks)
		if c.wait("a notification", func() bool { return len(isTurn) > 0 }); !<-isTurn {
			t.Error("the blocked command does not get its turn")
		}
	})
}

// TestReadSeesOneInstant writes a key after a read has got it, and then a key in a distant shard before
// the read gets that. The reply must not have only the later write.
func TestReadSeesOneInstant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 2, 2)
		near, far := c.nodes[0], c.nodes[1] // They lead the shards of b and a.
		c.net.SetDelay(near.name, far.name, 50*time.Millisecond, 0)
		run(near.l, "SET b old")
		run(far.l, "SET a old")
		reply := make(chan string)
		go func() { reply <- run(near.l, "MGET b a") }()
		synctest.Wait()
		run(near.l, "SET b new")
		run(far.l, "SET a new")
		if got := <-reply; got != "*2 $3 new $3 new" {
			t.Errorf("MGET replies %q", got)
		}
	})
}

// delayedLook is a node with one shard, which calls before at the start of Look.
type delayedLook struct {
	Node
	Group
	before func()
}

func (d *delayedLook) Led(uint32) Group { return d }

func (d *delayedLook) Look(w *fsm.Watch, keys []fsm.NeededKey) ([]fsm.HeldKey, bool, error) {
	d.before()
	return d.Group.Look(w, keys)
}

func TestLookDroppedBeforeItWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 1, 1)
		n := &delayedLook{Node: c.nodes[0], Group: c.nodes[0].Led(1)}
		l := New(n, c.nodes[0].l.opt)
		n.before = func() { l.Lost("other"); synctest.Wait() }
		meter := l.servedReads.NewMeter(budget.Repeatable)
		defer meter.Close()
		req := appendKeys(appendGroup(append(appendNumber(nil, 1), 0), 1), needed("k"))
		if _, err := l.serveLookOnce(meter, "other", &reader{wire.Reader{Rest: req}}); err != nil {
			t.Fatal(err)
		}
		if len(c.groups[0].looks) > 0 {
			t.Error("the watch is left behind")
		}
	})
}
