package mixed

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Tally sums up the runs of a search. The zero value is ready for concurrent use.
type Tally struct {
	mu    sync.Mutex
	units [3]int
	seeds map[string][]uint64 // By known fault or by kind of new finding.
	kinds int                 // The number of the latter.
}

// printedRuns is the number of runs whose findings of one kind are worth printing. Different faults
// often have the same kind.
const printedRuns = 8

// Add counts a run, and returns those of its findings that are not known and should be printed.
func (t *Tally) Add(seed uint64, units [3]int, findings []*Finding) (first []*Finding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seeds == nil {
		t.seeds = map[string][]uint64{}
	}
	for i, n := range units {
		t.units[i] += n
	}
	counted := map[string]bool{}
	for _, f := range findings {
		name := "known: " + f.Known()
		if f.Known() == "" {
			if name = "NEW: " + f.Kind; len(t.seeds[name]) < printedRuns && !counted[name] {
				first = append(first, f)
			}
			if t.seeds[name] == nil {
				t.kinds++
			}
		}
		if !counted[name] {
			t.seeds[name], counted[name] = append(t.seeds[name], seed), true
		}
	}
	return first
}

// Totals returns the number of answered units, and of kinds of new findings.
func (t *Tally) Totals() (answeredUnits, kinds int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.units[answered], t.kinds
}

func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := fmt.Sprintf("units answered, refused and unknown: %v", t.units)
	for _, name := range slices.Sorted(maps.Keys(t.seeds)) {
		found := t.seeds[name]
		text += fmt.Sprintf("\n%4d runs, %s; seeds %v", len(found), name, found[:min(len(found), 8)])
	}
	return text
}
