package store

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestGoneAtTheGate: a client closes its connection while its command waits for slots that are on the move. The command isn't begun then: the
// client may have sent it again elsewhere.
func TestGoneAtTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := raft.NewInmemStore()
		g, addr := openLonely(t, &Files{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}, nil, 1<<40)
		defer g.Close()
		must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
		for g.Serving() == 0 {
			time.Sleep(time.Millisecond)
		}
		g.gate.needed.Store(true)
		slots := &fsm.SlotSet{}
		slots.Add(0, 100)
		open, err := g.Hold(context.Background(), time.Minute, slots)
		must(t, err)
		gone := false
		incr := func() *fsm.Unit {
			return &fsm.Unit{Ops: []fsm.Op{{Cmd: commandNamed("INCR"), Args: [][]byte{[]byte("INCR"), []byte("n")}, Slot: 7}}, Reply: &resp.Writer{Proto: 2},
				Abandoned: func() bool { return gone }}
		}
		ended := make(chan error)
		go func() { ended <- g.Do(incr()) }() // ends when the gate is open
		synctest.Wait()
		gone = true
		open()
		if err := <-ended; !errors.Is(err, ErrAbandoned) {
			t.Errorf("its command ends with %v", err)
		}
		gone = false
		u := incr()
		if must(t, g.Do(u)); string(u.Reply.Buf) != ":1\r\n" {
			t.Errorf("the next one's reply is %q", u.Reply.Buf)
		}
	})
}

// TestSealedTimeoutRespectsClosedGate closes the gate while a batch waits for a sealed slot.
func TestSealedTimeoutRespectsClosedGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		c := &closedGate{opened: make(chan struct{})}
		c.slots.Add(0, 100)
		g.seal(&c.slots)
		go g.enter(&fsm.Unit{Ops: []fsm.Op{{Cmd: commandNamed("INCR"), Slot: 7}}}, t.Context().Done())
		synctest.Wait()
		g.closed.Store(c)
		time.Sleep(2 * sealedTimeout)
		if g.inside[0].Load() != 0 {
			t.Error("the batch passed the closed gate")
		}
		g.closed.Store(nil)
		close(c.opened)
		synctest.Wait()
		if g.inside[0].Load() != 1 || g.queued.Load() != 0 {
			t.Error("the batch still waits after the gate has opened")
		}
	})
}

func TestSealedSlotZero(t *testing.T) {
	get := func(key string) fsm.Op {
		return fsm.Op{Cmd: commandNamed("GET"), Args: [][]byte{[]byte("GET"), []byte(key)}}
	}
	var sealed closedGate
	sealed.slots.Add(0, 0)
	for _, c := range []struct {
		name  string
		op    fsm.Op
		waits bool
	}{
		{"command", get(""), true}, // The empty key is in slot 0.
		{"transaction", fsm.Op{Tx: []fsm.Op{get("")}}, true},
		{"slot not computed", get("a"), false},
		{"no keys", fsm.Op{Cmd: commandNamed("DBSIZE"), Args: [][]byte{[]byte("DBSIZE")}}, false},
		{"prepared reply", fsm.Op{Raw: []byte("+OK\r\n")}, false},
	} {
		if got := sealed.names(&fsm.Unit{Ops: []fsm.Op{c.op}}); got != c.waits {
			t.Errorf("%s: waits is %v, want %v", c.name, got, c.waits)
		}
	}
}
