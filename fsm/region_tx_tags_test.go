package fsm

import (
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/slots/hashslot"
)

// A region that cannot bundle flushes must still get the other transactions of the entry as a whole.
func TestEarlierRegionsLoseOnlyBondsOfFlushes(t *testing.T) {
	x := newTwoRegions(t)
	x.home.doWords("SET a 0")
	x.pieces()
	x.home.apply(0, opOf("MSET c 1 d 1", 1), Op{Slot: -1, Tx: []Op{opOf("FLUSHDB", 0), opOf("MSET a 1 b 1", 0)}})
	for _, bundles := range []bool{false, true} {
		bound := map[uint16]bool{}
		q := &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: x.after, BundlesFlushes: bundles}
		for _, p := range askPair(x.home, q).Pieces {
			bound[p.Slot] = len(p.Bonds) == 1 && p.Bonds[0].Parts == 2
		}
		for key, want := range map[string]bool{"a": bundles, "b": bundles, "c": true, "d": true} {
			if bound[hashslot.Of([]byte(key))] != want {
				t.Errorf("with BundlesFlushes %v, the key %s should have a bond: %v", bundles, key, want)
			}
		}
	}
}
