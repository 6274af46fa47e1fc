package lending

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
)

var seed = maphash.MakeSeed()

// search visits all states breadth-first, and calls wrong for those without a successor. It returns
// the number of states, the first problem, and the labels of the steps that lead to it.
func search[S comparable, L any](start S, next func(*S, func(L, S)), wrong func(*S) string) (states int, problem string, way []string) {
	from := map[uint64]uint64{maphash.Comparable(seed, start): 0}
	for level := []S{start}; len(level) > 0; {
		var following []S
		for i := range level {
			s, end := &level[i], true
			h := maphash.Comparable(seed, *s)
			next(s, func(_ L, n S) {
				end = false
				nh := maphash.Comparable(seed, n)
				if _, seen := from[nh]; !seen {
					from[nh] = h
					following = append(following, n)
				}
			})
			if end {
				if problem = wrong(s); problem != "" {
					return len(from), problem, trace(start, next, h, from)
				}
			}
		}
		level = following
	}
	return len(from), "", nil
}

// trace returns the labels of the steps from s to the state with the given hash.
func trace[S comparable, L any](s S, next func(*S, func(L, S)), to uint64, from map[uint64]uint64) (way []string) {
	var path []uint64
	for h := to; from[h] != 0; h = from[h] {
		path = append(path, h)
	}
	for _, h := range slices.Backward(path) {
		previous, found := s, false
		next(&previous, func(label L, n S) {
			if !found && maphash.Comparable(seed, n) == h {
				s, found, way = n, true, append(way, fmt.Sprint(label))
			}
		})
	}
	return way
}

// checkRules requires that a search succeeds with all rules, and fails without each given one.
func checkRules(t *testing.T, name string, rules []string, run func() (int, string, []string)) {
	for _, off = range append([]string{""}, rules...) {
		name := name
		if off != "" {
			name += ", without " + off
		}
		t.Run(name, func(t *testing.T) {
			states, problem, way := run()
			t.Logf("%d states: %s\n    %s", states, cmp.Or(problem, "it holds"), strings.Join(way, "\n    "))
			if off == "" && problem != "" {
				t.Error("the protocol fails with all of its rules")
			}
			if off != "" && problem == "" {
				t.Error("the case passes without the rule: remove the rule, or extend the case")
			}
		})
	}
}
