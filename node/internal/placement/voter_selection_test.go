package placement

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// TestPlainVoters names data nodes a, b, ... and witnesses w, x, y, z. A capital letter marks a
// failed node, and a following minus sign a leaving one.
func TestPlainVoters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what     string
		members  string // In the map.
		voters   string // In the current configuration.
		learners string
		leader   string
		want     string
	}{
		{"a node alone", "a", "a", "", "a", "a"},
		{"a pair: the one that votes", "ab", "b", "a", "b", "b"},
		{"a pair that lacks its learner", "aB", "a", "b", "a", "a"},
		{"a node and a witness", "aw", "a", "w", "a", "a"},
		{"a node and a witness that votes", "aw", "w", "a", "", "a"},
		{"three nodes", "abc", "b", "ac", "b", "bac"},
		{"a pair and a witness", "abw", "a", "bw", "a", "abw"},
		{"the third has failed before it got a vote", "abW", "a", "bw", "a", "a"},
		{"and after the second got one", "abW", "ab", "w", "b", "b"},
		{"a voter is away", "aBw", "abw", "", "a", "awb"},
		{"two are", "ABw", "abw", "", "w", "wab"},
		{"one lost its disk and its successor is away", "abC", "abz", "", "a", "abc"},
		{"a fourth learns", "abcd", "bcd", "a", "c", "cbd"},
		{"a pair and two witnesses", "abwx", "awx", "b", "a", "abw"},
		{"a voter is away and there is a learner", "abCd", "abc", "d", "a", "abd"},
		{"a witness has the vote of a data node that is away", "aBwx", "abw", "x", "a", "awx"},
		{"and gives it back", "abwx", "awx", "b", "a", "abw"},
		{"a pair and three witnesses", "abwxy", "a", "bwxy", "a", "abwxy"},
		{"three nodes and three witnesses", "abcwxy", "abwxy", "c", "b", "bacwx"},
		{"seven nodes", "abcdefg", "cdefg", "ab", "g", "gcdef"},
		{"one of three is taken out", "ab", "abc", "", "b", "b"},
		{"one of three leaves", "abc-", "abc", "", "b", "b"},
		{"a witness leaves while the replica is away", "aBw-", "abw", "", "a", "a"},
		{"one of three witnesses leaves", "abwxy-", "abwxy", "", "a", "abw"},
		{"a voter that is gone leaves while the learner is away", "abC-D", "abc", "d", "a", "a"},
		{"and while it is there", "abC-d", "abc", "d", "a", "abd"},
		{"nobody yet", "", "", "", "", ""},
	} {
		m := slots.NewMap()
		last := ""
		for _, r := range c.members {
			if r == '-' {
				m.Nodes[last].Leaving = true
				continue
			}
			last = strings.ToLower(string(r))
			m.Nodes[last] = &slots.Node{ID: last, Failed: last != string(r), Witness: last >= "w"}
		}
		var now []raft.Server
		for _, r := range c.voters {
			now = append(now, raft.Server{ID: raft.ServerID(r), Suffrage: raft.Voter})
		}
		for _, r := range c.learners {
			now = append(now, raft.Server{ID: raft.ServerID(r), Suffrage: raft.Nonvoter})
		}
		if got := strings.Join(plainVoters(m, now, c.leader), ""); got != c.want {
			t.Errorf("%s: %s vote, want %s", c.what, got, c.want)
		}
	}
}
