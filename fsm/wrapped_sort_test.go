package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestOnceSortWithRemoteKeys checks that a key of another shard does not appear to be missing.
func TestOnceSortWithRemoteKeys(t *testing.T) {
	for level, want := range map[rules.Level]string{7: "*1\r\n$-1", rules.Newest: "-ERR SORT needs keys"} {
		p := newPair(t, Options{})
		p.level = level
		slot, owned := hashslot.Of([]byte("a")), &SlotSet{}
		owned.Add(slot, slot)
		for _, op := range append(Own(owned, 1), opOf("RPUSH a 1", 0), opOf("SET {a}1 v", 0)) {
			p.apply(0, op)
		}
		for pattern, want := range map[string]string{"{b}*": want, "{a}*": "*1\r\n$1\r\nv"} {
			line := "ONCE " + pattern + " " + string(OnceHead(2, 1000, 1<<20, "")) + " SORT a GET " + pattern
			if got := string(p.apply(0, opOf(line, 0))); !strings.HasPrefix(got, want) {
				t.Errorf("%s at level %d: got %q, want %q", line, level, got, want)
			}
		}
		p.compare()
	}
}
