package placement

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// TestLeastNeeded checks that an unreachable voter is demoted first, provided that the others keep
// a majority.
func TestLeastNeeded(t *testing.T) {
	t.Parallel()
	server := func(ids string) (all []raft.Server) {
		for _, id := range ids {
			all = append(all, raft.Server{ID: raft.ServerID(string(id)), Suffrage: raft.Voter})
		}
		return all
	}
	for _, c := range []struct {
		extra, have, up, want string
		enough                bool
	}{
		{"bw", "abw", "abw", "b", true},
		{"bw", "abw", "aw", "b", true},
		{"wb", "abw", "aw", "b", true},
		{"w", "abw", "aw", "w", false}, // The other two would both be needed.
		{"wx", "abwxy", "awy", "x", true},
	} {
		got, enough := leastNeeded(server(c.extra), server(c.have), func(id string) bool { return slices.Contains([]byte(c.up), id[0]) })
		if string(got.ID) != c.want || enough != c.enough {
			t.Errorf("of %s, %s to go and %s up: %s first, %v", c.have, c.extra, c.up, got.ID, enough)
		}
	}
}
