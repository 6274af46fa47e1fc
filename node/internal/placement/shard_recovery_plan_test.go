package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/slots"
)

// TestLostGroup checks that a shard is recoverable only if its surviving voters are no majority and
// no other voter may still respond.
func TestLostGroup(t *testing.T) {
	t.Parallel()
	var nodes []*slots.Node
	for i := range 5 {
		nodes = append(nodes, &slots.Node{ID: fmt.Sprint("n", i), Host: fmt.Sprint("h", i), Port: 1, Failed: i < 2})
	}
	m, err := slots.Found("c", nodes, 0)
	if err != nil {
		t.Fatal(err)
	}
	voters := []string{"n0", "n1", "n2"}
	has := func(node string, term, index uint64) copyReport {
		return copyReport{Group: 1, Replica: node, Voters: voters, Term: term, Index: index, node: node}
	}
	for _, x := range []struct {
		what     string
		copies   []copyReport
		answered string // Responding nodes. Others may still respond unless they have failed.
		from     string
		reason   string
		missing  int
	}{
		{"one of three is left", []copyReport{has("n2", 2, 9)}, "n2 n3 n4", "n2", "", 2},
		{"most are there", []copyReport{has("n1", 2, 9), has("n2", 2, 9)}, "n1 n2 n3 n4", "n1", "electing a primary", 1},
		{"a learner has more", []copyReport{has("n2", 2, 9), has("n3", 3, 4)}, "n2 n3 n4", "n3", "", 2},
		{"a new node has nothing yet", []copyReport{has("n2", 2, 9), has("n3", 0, 0)}, "n2 n3 n4", "n2", "", 2},
		{"one is loading", []copyReport{{Group: 1, Opening: true, node: "n2"}}, "n2 n3 n4", "", "loading", 3},
		{"one may still answer", nil, "n3 n4", "", "a moment ago", 3},
		{"none is left", []copyReport{has("n2", 0, 0)}, "n2 n3 n4", "", "", 3},
	} {
		left := copiesLeft{map[uint32][]copyReport{1: x.copies}, map[string]bool{}}
		for id := range strings.FieldsSeq(x.answered) {
			left.answered[id] = true
		}
		l := lostGroup(m, m.Groups[1], left)
		if l == nil || l.Node != x.from || len(l.Missing) != x.missing || (x.reason == "") != (l.Reason == "") || !strings.Contains(l.Reason, x.reason) {
			t.Errorf("%s: %+v", x.what, l)
		}
	}
	led := has("n2", 2, 9)
	led.Leader = "n2"
	left := func(copies ...copyReport) copiesLeft {
		return copiesLeft{map[uint32][]copyReport{1: copies}, map[string]bool{}}
	}
	if l := lostGroup(m, m.Groups[1], left(led, has("n1", 2, 9))); l != nil {
		t.Errorf("it has a leader and a majority: %+v", l)
	}
	// Otherwise, an early recovery would skip the shard and report success.
	if l := lostGroup(m, m.Groups[1], left(led)); l == nil || !strings.Contains(l.Reason, "is still waiting for the missing") {
		t.Errorf("its leader doesn't know yet that it is alone: %+v", l)
	}
}

// TestLeaderAlone checks that a leader without a majority does not count as leading.
func TestLeaderAlone(t *testing.T) {
	t.Parallel()
	up, down := MemberState{Voter: true, Up: true}, MemberState{Voter: true}
	for _, x := range []struct {
		g    GroupState
		want bool
	}{
		{GroupState{Leader: "a", Members: []MemberState{up, up, down}}, true},
		{GroupState{Leader: "a", Members: []MemberState{up, down, down, {Up: true}}}, false},
		{GroupState{Members: []MemberState{up, up, up}}, false},
	} {
		if x.g.led() != x.want {
			t.Errorf("%+v: %v", x.g, !x.want)
		}
	}
}
