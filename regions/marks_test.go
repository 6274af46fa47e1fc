package regions

import (
	"testing"

	"github.com/quorate/quorate/fsm/stamp"
)

func TestMarksWaitForLibrariesOfAllShards(t *testing.T) {
	for digests, want := range map[[2]uint64]bool{{2, 2}: true, {1, 2}: false, {2, 1}: false} {
		m := marks{writes: stamp.Vector{{Stamp: stamp.First(eu)}}, functions: 2}
		if got := m.reached(t.Context(), withLibraries(digests)); got != want {
			t.Errorf("with libraries %v, reached is %t", digests, got)
		}
	}
}
