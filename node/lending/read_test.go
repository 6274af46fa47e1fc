package lending

import (
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/budget"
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
