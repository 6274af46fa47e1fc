package fsm

import (
	"strings"
	"testing"
)

// TestEffectsThatDoNotFitAreDropped delivers entries to a consumer with a long name, which each
// effect repeats.
func TestEffectsThatDoNotFitAreDropped(t *testing.T) {
	for _, spare := range []int64{4 << 20, 1 << 30} {
		p := newPair(t, Options{Spare: func(bytes int64) int64 { return spare - bytes }})
		for range 100 {
			p.doWords("XADD s * f v")
		}
		p.doWords("XGROUP CREATE s g 0")
		p.leader.Record(true, 0)
		p.doWords("XREADGROUP GROUP g " + strings.Repeat("c", 100_000) + " STREAMS s >")
		if e, fits := p.leader.TakeEffects(), spare > 100<<20; e.Moved == fits || fits != (len(e.Commands) > 0) {
			t.Errorf("with %d spare bytes, the effects have %d, and a new snapshot is needed: %v", spare, len(e.Commands), e.Moved)
		}
		if got := p.doWords("XPENDING s g"); !strings.HasPrefix(got, "*4\r\n:100\r\n") {
			t.Errorf("with %d spare bytes, the pending entries are %.20q", spare, got)
		}
		p.doWords("SET k v")
		if e := p.leader.TakeEffects(); e.Moved || !strings.HasSuffix(string(e.Commands), "SET\r\n$1\r\nk\r\n$1\r\nv\r\n") {
			t.Errorf("with %d spare bytes, the next effects are %q", spare, e.Commands)
		}
	}
}
