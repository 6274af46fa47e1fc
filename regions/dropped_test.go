package regions

import (
	"testing"
	"time"
)

// TestDroppedPieces: a piece waits in vain when it has come several times for long, and not after a lost leader or a long cut.
func TestDroppedPieces(t *testing.T) {
	var d droppedDeltas
	name := deltaID{1, 2}
	w := d.of(name, time.Now().Add(-2*starvationTimeout))
	for drops := range maxDrops {
		if w.starved() {
			t.Fatalf("so it does after %d drops", drops)
		}
		d.note(name, w)
		w = d.of(name, time.Now())
	}
	if later := d.of(name, time.Now().Add(2*dropRetention)); !w.starved() || later.drops > 0 {
		t.Errorf("it has waited %+v, and after a cut %+v", w, later)
	}
}
