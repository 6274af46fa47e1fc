package moment

import (
	"testing"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// script builds a shard's log, with a restore point after each entry.
type script []archive.Record

func (s *script) add(after int64, ops ...fsm.Op) {
	at, index := crashed+after, uint64(1)
	if n := len(*s); n > 0 {
		index = (*s)[n-1].Index + 1
	}
	data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, fsm.Header{Time: at}), &fsm.Unit{Ops: ops}, 0, at, 0)
	*s = append(*s, archive.Record{Index: index, Term: 1, Data: data}, archive.Record{At: at, Index: index})
}

func slotRange(first, last uint16) *fsm.SlotSet {
	set := &fsm.SlotSet{}
	set.Add(first, last)
	return set
}

// Shard 1 gives up slots at the start of the scan. A later #own of shard 2 lists them, but does not
// complete that migration, so it must not exclude the write to shard 1.
func TestUnrelatedTakeover(t *testing.T) {
	for name, c := range map[string]struct{ migrated, idle bool }{
		"next migration":              {migrated: true},
		"next migration, much later":  {migrated: true, idle: true},
		"unassigned until much later": {idle: true},
	} {
		var one, two script
		one.add(-9000, fsm.Own(slotRange(100, 16383), 1)...)
		two.add(-9000, fsm.Own(slotRange(0, 99), 1)...)
		one.add(-1990, fsm.Seal(slotRange(100, 199))...)
		one.add(-1980, fsm.Lift(2, slotRange(200, 16383), 2)...)
		one.add(-1000, push("list", 1))
		one.add(90_000, push("list", 2))
		if c.migrated {
			two.add(-2010, fsm.Gain(slotRange(100, 199), 2)...) // Its node polls earlier.
		}
		next := int64(1000)
		if c.idle {
			two, next = append(two, archive.Record{At: crashed + 28_000, Index: two[len(two)-1].Index}), 50_000
		}
		two.add(next, fsm.Own(slotRange(1, 199), 3)...)
		two.add(90_000, push("other", 1))
		files := memory{}
		putLog(t, files, 1, 1, one)
		putLog(t, files, 2, 1, two)
		if m, err := open(t, files).Find(t.Context(), Wish{At: crashed}); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if m.Cut[1] != 4 {
			t.Errorf("%s: got %v, want entry 4 of shard 1", name, m.Cut)
		}
	}
}
