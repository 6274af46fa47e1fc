package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/slots"
)

// TestVotesMove: who votes in plain mode. A node is written as its name, which begins with w for a witness, behind it + if it
// votes and ! if it has failed.
func TestVotesMove(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ first, nodes, want string }{
		{"a", "a+", "a"},
		{"a", "a+ b", "a"},
		{"b", "a+ b", "b"},          // leadership is about to move
		{"b", "a+ b+", "b"},         // and has moved
		{"a", "a+ w1", "a"},         // a witness alone changes nothing
		{"a", "a+ b c", "a b c"},    // the third makes three
		{"a", "a+ b c!", "a"},       // once it is there
		{"a", "a+ b+ c+!", "a b c"}, // votes don't shrink with what fails
		{"b", "a+! b+ c+", "a b c"},
		{"a", "a+ b w1", "a b w1"},
		{"a", "a+ b+ c+ d", "a b c"},
		{"d", "a+ b+ c+ d", "a b d"},
		{"a", "a+ b+ c+! d", "a b d"}, // who lives takes the place of who doesn't
		{"a", "a+ b+ c+ w1", "a b c"},
		{"a", "a+ b w1 w2 w3", "a b w1 w2 w3"},
		{"a", "a+ b c w1 w2 w3", "a b c w1 w2"},
		{"a", "a+ b+ c+ d e f g", "a b c d e"},
	} {
		var have []raft.Server
		nodes := map[string]*slots.Node{}
		for text := range strings.FieldsSeq(c.nodes) {
			id := strings.TrimRight(text, "+!")
			s := raft.Server{ID: raft.ServerID(id), Suffrage: raft.Nonvoter}
			if strings.Contains(text, "+") {
				s.Suffrage = raft.Voter
			}
			have = append(have, s)
			nodes[id] = &slots.Node{ID: id, Witness: id[0] == 'w', Failed: strings.Contains(text, "!")}
		}
		m := slots.NewMap()
		m.Nodes = nodes
		got := placement.PlainVotersForTest(m, have, c.first)
		slices.Sort(got)
		if fmt.Sprint(got) != "["+c.want+"]" {
			t.Errorf("%s leads %s: %v vote, want %s", c.first, c.nodes, got, c.want)
		}
	}
	for nodes, want := range []int{1: 1, 2: 1, 3: 3, 4: 3, 5: 5, 6: 5, 9: 5} {
		if got := placement.OddVotersForTest(nodes); nodes > 0 && want > 0 && got != want {
			t.Errorf("of %d nodes %d vote, want %d", nodes, got, want)
		}
	}
}
