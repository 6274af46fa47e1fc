package membership

import (
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
)

// TestUnsettled checks that a removal completes exactly when the next node can be removed.
func TestUnsettled(t *testing.T) {
	t.Parallel()
	node := func(id string, up bool) placement.NodeState { return placement.NodeState{ID: id, Up: up} }
	votes := func(id string, up bool) placement.MemberState {
		return placement.MemberState{Node: id, Voter: true, Up: up}
	}
	learns := func(id string, up bool) placement.MemberState { return placement.MemberState{Node: id, Up: up} }
	three := []placement.NodeState{node("a", true), node("b", true), node("c", true)}
	for _, c := range []struct {
		what     string
		nodes    []placement.NodeState
		leader   string
		members  []placement.MemberState
		complete string
		settled  bool
	}{
		{"all vote", three, "a", []placement.MemberState{votes("a", true), votes("b", true), votes("c", true)}, "yes", true},
		{"one is behind", three, "a", []placement.MemberState{votes("a", true), votes("b", true), votes("c", true)}, "no", false},
		{"nobody leads", three, "", nil, "unknown", false},
		{"its replica is still a member", three, "a", []placement.MemberState{votes("a", true), votes("b", true), votes("c", true), learns("gone", false)}, "yes", false},
		{"two vote", three, "a", []placement.MemberState{votes("a", true), votes("b", true), learns("c", true)}, "no", false},
		{"a pair", three[:2], "a", []placement.MemberState{votes("a", true), learns("b", true)}, "yes", true},
		{"another one is away", []placement.NodeState{node("a", true), node("b", true), node("c", false)}, "a",
			[]placement.MemberState{votes("a", true), votes("b", true), votes("c", false)}, "no", true},
		{"another one is away, and a learner could have its vote", []placement.NodeState{node("a", true), node("b", true), node("c", false), node("d", true)}, "a",
			[]placement.MemberState{votes("a", true), votes("b", true), votes("c", false), learns("d", true)}, "no", false},
	} {
		s := &placement.State{Nodes: c.nodes, Complete: c.complete, Reason: "why", Groups: []placement.GroupState{{ID: core.PlainGroup, Leader: c.leader, Members: c.members}}}
		if why := Unsettled(s, "gone"); (why == "") != c.settled {
			t.Errorf("%s: %q", c.what, why)
		}
	}
}
