package indexedit

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
)

func edits(lines ...string) (all []Edit) {
	for _, line := range lines {
		all = append(all, Edit{Args: strings.Fields(line)})
	}
	return all
}

var history = edits("FT.CREATE a SCHEMA t TAG", "FT.ALTER a SCHEMA ADD n NUMERIC", "FT.ALIASADD x a",
	"FT.CREATE b SCHEMA t TEXT", "FT.SYNUPDATE b g bike cycle", "FT.ALIASUPDATE x b", "FT.ALIASADD y b",
	"FT.ALIASDEL y", "FT.CREATE c SCHEMA t TAG", "FT.DROPINDEX c")

func mustApply(t *testing.T, all []catalog.Index, edits []Edit) []catalog.Index {
	return Apply(all, edits, 0, func(command, reason string) { t.Errorf("%s: %s", command, reason) })
}

func TestDiffInvertsApply(t *testing.T) {
	var old []catalog.Index
	for step := range slices.Chunk(history, 1) {
		next := mustApply(t, old, step)
		if got := Diff(old, next); fmt.Sprint(got) != fmt.Sprint(step) {
			t.Errorf("got %v, want %v", got, step)
		}
		old = next
	}
}

// TestOverlap replays the stream from each snapshot on the definitions of each later time.
func TestOverlap(t *testing.T) {
	want := fmt.Sprint(Diff(nil, mustApply(t, nil, history)))
	for read := range len(history) + 1 {
		for snapshot := range read + 1 {
			all := mustApply(t, mustApply(t, nil, history[:read]), history[snapshot:])
			if got := fmt.Sprint(Diff(nil, all)); got != want {
				t.Errorf("snapshot at %d, read at %d: %s", snapshot, read, got)
			}
		}
	}
}

func TestFailures(t *testing.T) {
	old := mustApply(t, nil, history)
	bad := edits("FT.CREATE", "FT.CREATE a", "FT.CREATE a SCHEMA g GEOSHAPE", "FT.ALTER a", "FT.ALTER z SCHEMA ADD n TAG",
		"FT.ALIASADD x", "FT.ALIASADD x z", "FT.ALIASADD a b", "FT.SYNUPDATE a", "FT.DICTADD d w",
		"FT.SYNUPDATE a g "+strings.Repeat("w", catalog.MaxIndexBytes))
	failures := 0
	next := Apply(old, bad, 0, func(_, _ string) { failures++ })
	if changes := Diff(mustApply(t, nil, history), next); failures != len(bad) || len(changes) > 0 {
		t.Errorf("%d of %d failed, with the changes %.100v", failures, len(bad), changes)
	}
}
