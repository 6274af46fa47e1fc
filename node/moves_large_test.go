package node

import (
	"flag"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

var largeFlag = flag.Bool("node.large", false, "move keys of 100 MB and more")

// TestLargeKeyMoves: below rules.MovesInParts a key that is larger than an entry of the log may be ends the move with the reason, and stays where it
// is. From then on it moves.
func TestLargeKeyMoves(t *testing.T) {
	// Not parallel: collecting its gigabyte pauses the nodes of other tests in this process.
	if !*largeFlag {
		t.Skip("a gigabyte of memory and a minute: make e2e")
	}
	var free atomic.Bool
	level := func() rules.Level {
		if free.Load() {
			return rules.Newest
		}
		return rules.MovesInParts - 1
	}
	c := startClusterWith(t, 3, func(_ int, o *Options) { o.Timeout, o.MaxLevel = 3*time.Second, level }) // the disk has much to write
	c.wait("slots can move", func() bool { return c.serves() && c.nodes[0].Level().Has(rules.MovesSlots) })
	do := func(want string, args ...string) {
		t.Helper()
		c.wait(args[0], func() bool {
			r, err := c.do(args...)
			if err == nil && r != want && !strings.HasPrefix(r, "-") {
				t.Fatalf("%s: %.100q", args[0], r)
			}
			return err == nil && r == want
		})
	}
	part := strings.Repeat("x", 50_000_000)
	size := 0
	for _, more := range []struct {
		parts int
		level rules.Level
		want  string
	}{{2, rules.MovesInParts - 1, ""}, {1, rules.MovesInParts - 1, "feature level 6"}, {1, rules.MovesInParts, ""}} {
		free.Store(more.level == rules.MovesInParts)
		c.wait("the level", func() bool { return c.nodes[0].Level().Has(more.level) })
		for range more.parts {
			size += len(part)
			do(fmt.Sprintf(":%d\r\n", size), "SETRANGE", "k", fmt.Sprint(size-len(part)), part) // may be repeated
		}
		slot := int(hashslot.Of([]byte("k")))
		m := c.nodes[0].Map()
		from := m.Serving(slot)
		to := m.Groups[from.ID%3+1].Preferred
		id, err := c.nodes[0].Slots.MoveSlots(t.Context(), to, []slots.Range{{First: slot, Last: slot}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[0].Slots.AwaitMove(t.Context(), id); fmt.Sprint(err) != "<nil>" && more.want == "" || more.want != "" && !strings.Contains(fmt.Sprint(err), more.want) {
			t.Errorf("a key of %d bytes: %v", size, err)
		}
		if moved := c.nodes[0].Map().Slots[slot] != from.ID; moved != (more.want == "") {
			t.Errorf("a key of %d bytes: moved %t", size, moved)
		}
		do(fmt.Sprintf(":%d\r\n", size), "STRLEN", "k")
	}
}
