package fsm

import (
	"testing"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/slots/hashslot"
)

func TestCachedScriptsMoveWithTheLastSlots(t *testing.T) {
	x := newMover(t, 1)
	x.begin()
	if x.out.TakesLastSlots() {
		t.Error("a migration of some slots is reported as taking the last ones")
	}
	send := func(sources ...string) {
		t.Helper()
		for _, source := range sources {
			x.from.do(0, [][]byte{[]byte("EVAL"), []byte(source), []byte("0")})
		}
		for more := true; more; {
			var err error
			if more, err = x.piece(x.out.NextScripts); err != nil {
				t.Fatal(err)
			}
		}
		for _, source := range sources {
			s, err := script.New(source)
			if err != nil {
				t.Fatal(err)
			}
			x.to.want("SCRIPT EXISTS "+s.SHA, "*1\r\n:1\r\n")
		}
		x.to.compare()
	}
	send("return 1", "return 2")
	send("return 3")
	x.from.doWords("SCRIPT FLUSH")
	send("return 4", "return 5", "return 6", "return 7")
}

// A script can be cached until the slots are sealed, so the last ones are sent after that.
func TestSealedSlotsAreStillTheLast(t *testing.T) {
	for _, all := range []bool{false, true} {
		x := newMover(t, 1)
		if all {
			x.slots.Add(0, hashslot.Count-1)
		}
		x.begin()
		before := x.out.TakesLastSlots()
		x.from.apply(0, Seal(&x.slots)...)
		if after := x.out.TakesLastSlots(); before != all || after != all {
			t.Errorf("all slots move: %t; reported %t before they are sealed, and %t after", all, before, after)
		}
	}
}
