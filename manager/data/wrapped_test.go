package data

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestLimitsApplyInsideWrappers checks every list of command names behind ONCE and FENCE.
func TestLimitsApplyInsideWrappers(t *testing.T) {
	refused := slices.Concat(stateful, streaming, slices.Collect(maps.Keys(dangerous)))
	known := map[string]*commandInfo{"ONCE": {}, "FENCE": {}, "SET": {}, "BLMPOP": {}}
	for _, name := range refused {
		first, _, container := strings.Cut(name, " ")
		known[name], known[first] = &commandInfo{}, &commandInfo{container: container}
	}
	parsed := func(line string) *command {
		c, err := parse(line, known)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return c
	}
	in := &commandsRequest{Transaction: true}
	for _, wrapper := range []string{"ONCE multi ", "fence multi 1 ", "FENCE k 1 attach ", `once "an id" FENCE k 1 ATTACH `, "FENCE k 1 ONCE a ONCE b "} {
		for _, name := range refused {
			if parsed(wrapper+strings.ToLower(name)).check(in) == nil {
				t.Errorf("%s%s is accepted", wrapper, name)
			}
		}
		for _, line := range []string{wrapper, wrapper + "SET multi 1"} {
			if c := parsed(line); c.check(in) != nil || c.limitTimeout() || !c.changes {
				t.Errorf("%s is refused, limited or not audited", line)
			}
		}
		if c := parsed(wrapper + "BLMPOP 0 1 a LEFT"); !c.limitTimeout() || !slices.Equal(c.args, parsed(wrapper+"BLMPOP 5 1 a LEFT").args) {
			t.Errorf("the timeout of %q is not limited", c.args)
		}
	}
}
