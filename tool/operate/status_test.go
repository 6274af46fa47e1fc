package operate

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// TestStatusSaysWhatIsWrong: the first lines name what keeps the cluster from serving, and what can be done.
func TestStatusSaysWhatIsWrong(t *testing.T) {
	show := func(s *node.State) string {
		t.Helper()
		var out strings.Builder
		if err := Print(&out, s); err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(out.String()), " ")
	}
	has := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("no %q in\n%s", part, text)
			}
		}
	}
	s := &node.State{Mode: "cluster", Complete: "unknown", Reason: "the control group has no leader",
		Nodes: []node.NodeState{{ID: "aaaaaaa", Address: "a:1", Up: true, State: "member"}, {ID: "bbbbbbb", Address: "b:1"}, {ID: "ccccccc", Address: "c:1"}},
		Groups: []node.GroupState{{ID: 0, NoMajorityMs: 1000}, {ID: 1, Slots: []slots.Range{{First: 0, Last: 99}}, NoMajorityMs: 2000},
			{ID: 2, Slots: []slots.Range{{First: 100, Last: 16383}}, Leader: "aaaaaaa"}}}
	text := show(s)
	has(text, "No majority since 1970-01-01 00:00:01 UTC in shard 0 (the slot map), 1, so 100 slots cannot be served.",
		"Unreachable nodes: b:1, c:1.", `stop all remaining nodes and run "quorate recover"`)
	if strings.Contains(text, "It is unknown") {
		t.Errorf("it says twice that there is no majority:\n%s", text)
	}

	s.Groups[0] = node.GroupState{ID: 0, Leader: "aaaaaaa"} // the slot map has its majority: a new cluster would end what serves
	text = show(s)
	has(text, `"quorate cluster recover --all"`)
	if strings.Contains(text, `"quorate recover"`) {
		t.Errorf("it advises to end a cluster that serves:\n%s", text)
	}

	s = &node.State{Mode: "cluster", Complete: "no", Reason: "b:1: its disk is full",
		Nodes: []node.NodeState{{ID: "aaaaaaa", Up: true, State: "member"}, {ID: "bbbbbbb", Up: true, Full: true, State: "member"}}}
	has(show(s), "Do not stop a node: b:1: its disk is full. Free some disk space there", "bbbbbb - disk full")
}

// TestStatusOfSpecialCases checks states in which the raw values would mislead.
func TestStatusOfSpecialCases(t *testing.T) {
	all := []slots.Range{{First: 0, Last: 16383}}
	nodes := []node.NodeState{
		{ID: "aaaaaaa", Address: "a:1", Up: true, State: "member", Role: "replica", Slots: 16384, Groups: 1},
		{ID: "bbbbbbb", Address: "b:1", Up: true, State: "member", Role: "master", Groups: 1},
	}
	for want, s := range map[string]*node.State{
		"a single server in plain mode": {Mode: "plain"},
		"waiting to form or join a cluster: no answer from b:1.": {
			Mode: "cluster", Reason: "this node belongs to no cluster yet: no answer from b:1",
		},
		"waiting to form or join a cluster. If this lasts": {Mode: "plain", Reason: "this node has just started"},
		"up replica 0 1 bbbbbb b:1 - up primary 16384 1": {
			Mode: "plain", Nodes: nodes, Groups: []node.GroupState{{ID: 1, Slots: all, Leader: "bbbbbbb"}},
		},
		"1 0-16383 - - - no primary": {Mode: "cluster", Nodes: nodes, Groups: []node.GroupState{{ID: 1, Slots: all}}},
	} {
		var out strings.Builder
		if err := Print(&out, s); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
