package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// slotStats returns a reply to CLUSTER SLOT-STATS. Slot 7 has 3 keys, and slot 9000 has 4.
func slotStats(first, last int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", last-first+1)
	keys := map[int]int{7: 3, 9000: 4}
	for slot := first; slot <= last; slot++ {
		fmt.Fprintf(&b, "*2\r\n:%d\r\n*2\r\n+key-count\r\n:%d\r\n", slot, keys[slot])
	}
	return b.String()
}

// TestExtraKeys compares an empty file with a cluster of two primaries that has seven keys.
func TestExtraKeys(t *testing.T) {
	for name, change := range map[string]func(a, b *fakeServer){
		"a node also reports the shard that will return to it": func(a, _ *fakeServer) {
			a.size, a.stats = ":7\r\n", slotStats(0, 16383)
		},
		"a shard moves to a node that was not a primary": func(a, _ *fakeServer) {
			before := "*1\r\n" + a.row(0, 16383)
			after := a.slots
			a.slots = func() string {
				a.slots = after
				return before
			}
		},
		"the user may run only DBSIZE": func(a, b *fakeServer) {
			a.stats = "-NOPERM this user may not run that command\r\n"
			b.stats = a.stats
		},
		"Redis has imported keys of a slot that it does not own yet": func(a, b *fakeServer) {
			a.info, a.stats, b.stats = "", "*0\r\n", "*0\r\n"
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newFakeServer(t), newFakeServer(t)
			a.info = "quorate_version:0.9.0\r\n"
			a.slots = func() string { return "*2\r\n" + a.row(0, 99) + b.row(100, 16383) }
			a.size, a.stats = ":3\r\n", slotStats(0, 99)
			b.size, b.stats = ":4\r\n", slotStats(100, 16383)
			change(a, b)
			against := &Access{Addr: a.addr, Timeout: time.Minute}
			v, err := Verify(t.Context(), VerifyOptions{From: writeRDB(t, 0), Against: against, DB: -1})
			if err != nil {
				t.Fatal(err)
			}
			if v.Compared.Extra != 7 {
				t.Errorf("got %d extra keys, want 7", v.Compared.Extra)
			}
		})
	}
}
