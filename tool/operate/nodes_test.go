package operate

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/node"
)

// TestUnsettled: a node has been replaced when no group counts on it and the new one votes wherever it is to have a replica.
func TestUnsettled(t *testing.T) {
	member := func(id string, votes, up bool) node.MemberState {
		return node.MemberState{Node: id, Voter: votes, Up: up}
	}
	for want, members := range map[string][]node.MemberState{
		"":                                 {member("a", true, true), member("new", true, true)},
		"copying shard":                    {member("a", true, true), member("new", false, true)},
		"still needs the node":             {member("a", true, true), member("new", true, true), member("old", true, false)},
		"has 0 of 1 replica":               {member("a", true, true)},
		"copying shard 1 to":               {member("a", true, true), member("new", true, false)},
		"shard 1 currently has no primary": nil,
	} {
		s := &node.State{Nodes: []node.NodeState{{ID: "a", Groups: 1}, {ID: "new", Groups: 1}}, Groups: []node.GroupState{
			{ID: 0, Leader: "a", Members: []node.MemberState{member("a", true, true), member("new", false, true)}},
			{ID: 1, Leader: "a", Members: members},
		}}
		if members == nil {
			s.Groups[1].Leader = ""
		}
		if got := unsettled(s, "old", "new"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%+v: %q, want %q", members, got, want)
		}
		if s.Mode = "plain"; want == "copying shard" && unsettled(s, "old", "new") != "" {
			t.Error("in plain mode, the replacement waits for a vote in the first shard that may never come")
		}
	}
	if got := unsettled(&node.State{}, "old", ""); got != "" {
		t.Error(got)
	}
}
