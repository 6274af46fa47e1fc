package forward

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// TestPipelineOverGroups: the commands of a pipeline run at the groups that have their keys, and the replies have the pipeline's order. When the
// node of one group is gone, its commands alone fail.
func TestPipelineOverGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		a, first, second := nodes[0], nodes[1], nodes[2]
		for _, id := range []uint32{First, First + 1} {
			a.m.Groups[id] = &slots.Group{ID: id}
		}
		for s := range a.m.Slots {
			a.m.Slots[s] = First + uint32(s*2/hashslot.Count)
		}
		for _, n := range nodes {
			n.second = second
			n.leader.Store(first)
		}
		first.leads.Store(true)
		run := func() string {
			u := unit("INCR", "a") // in the second group
			for _, key := range []string{"b", "a", "c"} {
				u.Ops = append(u.Ops, unit("INCRBY", key, "10").Ops[0])
			}
			u.Ops = append(u.Ops, fsm.Op{Raw: []byte("+known\r\n"), Slot: -1})
			if err := a.fw.Sessions().Do(u); err != nil {
				t.Error(err)
			}
			return string(u.Reply.Buf)
		}
		if got, want := run(), ":1\r\n:10\r\n:11\r\n:10\r\n+known\r\n"; got != want {
			t.Errorf("replies are %q, not %q", got, want)
		}
		if first.has("a")+second.has("b")+second.has("c") != "" || second.has("a") != "11" {
			t.Error("keys are in the other group")
		}
		second.mux.Close()
		synctest.Wait() // the others know that its connections are closed
		gone := fmt.Sprintf("-%v\r\n", store.ErrNotLeader)
		if got, want := run(), gone+":20\r\n"+gone+":20\r\n+known\r\n"; got != want {
			t.Errorf("replies are %q, not %q", got, want)
		}
	})
}

// TestWantedKeysMayChange: a script that deletes what it finds has only read the key when it didn't find it. That is lent for writing all the same.
func TestWantedKeysMayChange(t *testing.T) {
	for _, cmd := range []*fsm.Command{{Write: func(*fsm.WriteCall) {}}, {Read: func(*fsm.ReadCall) {}}} {
		op := &fsm.Op{Cmd: cmd}
		dispatch.AddKeys(op, []fsm.NeededKey{{Key: []byte("job")}})
		if len(op.Also) != 1 || op.Also[0].Writes != op.Writes() {
			t.Errorf("a step that writes: %t; it needs %+v", op.Writes(), op.Also)
		}
	}
}

// TestGroupsShareNoSteps: groups that run a step at the same time each note how long it took, so each needs its own.
func TestGroupsShareNoSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 1)
		defer closeFakes(nodes)
		n, u := nodes[0], unit("DBSIZE")
		n.leads.Store(true)
		replies, err := (&allGroups{s: n.fw.shards, u: u}).each([]*Group{n.fw.first, n.fw.first}, u.Ops[0])
		if err != nil || len(replies) != 2 || u.Ops[0].Took() != 0 {
			t.Errorf("%q, %v; the step that all were given took %d", replies, err, u.Ops[0].Took())
		}
	})
}
