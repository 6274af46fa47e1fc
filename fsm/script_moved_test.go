package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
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

// TestCachingAgain checks that a script that is already cached needs no memory, so that it neither
// is refused nor uses up the allowance of the other commands in its entry.
func TestCachingAgain(t *testing.T) {
	source := func(n int) string { return fmt.Sprint("return ", n, " --", strings.Repeat("x", 100_000)) }
	p := newPair(t, Options{})
	p.level = rules.Newest
	cached, other := cacheOp([]byte(source(1))), cacheOp([]byte(source(2)))
	p.apply(0, cached)
	for _, c := range []struct {
		allowance int64
		want      string
	}{
		{1 << 10, ":1\r\n:1\r\n:0\r\n"},
		{3 * codeFootprint(1, len(source(2))) / 2, ":1\r\n:1\r\n:1\r\n"},
	} {
		if got := string(p.apply(0, Allowance(c.allowance), cached, cached, other)); got != c.want {
			t.Errorf("with %d bytes: got %q, want %q", c.allowance, got, c.want)
		}
	}
	p.compare()
}
