package backup

import (
	"bytes"
	"testing"

	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestMigratedSlotWithOmittedKeys takes a restore point at which the source of a migration still
// has its keys. Those that files omit must not be subtracted from its count a second time.
func TestMigratedSlotWithOmittedKeys(t *testing.T) {
	m := fsm.New(fsm.Options{Databases: 1})
	for _, line := range []string{"SET a 1 EX 100", "LEASE ACQUIRE l me 60000"} {
		args := bytes.Fields([]byte(line))
		unit := &fsm.Unit{Ops: []fsm.Op{{Cmd: fsm.CommandNamed(args), Args: args, Slot: -1}}, Reply: &resp.Writer{}}
		entry, _ := fsm.AppendUnit(fsm.AppendHeader(nil, fsm.Header{Rules: rules.Newest, Time: 1}), unit, 0, 1, 0)
		if err := m.Apply(m.Index()+1, entry, nil); err != nil {
			t.Fatal(err)
		}
	}
	var all fsm.SlotSet
	all.Add(0, hashslot.Count-1)
	b := &pointWriter{show: newProgress(nil), dir: t.TempDir(), at: 1}
	for _, s := range []*moment.State{{Group: 1, Machine: m, Sealed: &all}, {Group: 2, Machine: m}} {
		if err := b.write(s); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.assignSlots(false); err != nil {
		t.Fatal(err)
	}
	for i, p := range b.parts {
		if want := int64(i); p.Keys != want || p.Expires != want {
			t.Errorf("shard %d has %d keys and %d with an expiry, want %d", p.Group, p.Keys, p.Expires, want)
		}
	}
}
