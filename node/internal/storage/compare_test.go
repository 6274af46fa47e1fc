package storage

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store"
)

// TestMajority checks that a silent voter does not delay a decided result, and that learners are
// ignored.
func TestMajority(t *testing.T) {
	t.Parallel()
	never := make(chan opinion)
	defer close(never)
	for _, c := range []struct {
		says map[raft.ServerID]opinion
		want opinion
	}{
		{map[raft.ServerID]opinion{"b": refused, "c": refused, "d": refused, "e": accepted}, refused},
		{map[raft.ServerID]opinion{"b": accepted, "c": accepted, "d": accepted, "e": refused}, accepted},
		{map[raft.ServerID]opinion{"a": unknown, "b": accepted, "c": accepted, "d": refused, "e": refused}, unknown},
		{map[raft.ServerID]opinion{"a": unknown, "b": unknown, "c": unknown, "d": refused, "e": refused}, unknown},
	} {
		members := []raft.Server{{ID: "learner", Suffrage: raft.Nonvoter}}
		for _, id := range []raft.ServerID{"a", "b", "c", "d", "e"} {
			members = append(members, raft.Server{ID: id, Suffrage: raft.Voter})
		}
		got := majority(members, func(m raft.Server) opinion {
			if m.Suffrage != raft.Voter {
				t.Errorf("%s is asked", m.ID)
			}
			if o, answers := c.says[m.ID]; answers {
				return o
			}
			return <-never
		})
		if got != c.want {
			t.Errorf("%v: %d, want %d", c.says, got, c.want)
		}
	}
}

func TestJudge(t *testing.T) {
	t.Parallel()
	var three []raft.Server
	for _, id := range []raft.ServerID{"a", "b", "c"} {
		three = append(three, raft.Server{ID: id, Suffrage: raft.Voter})
	}
	withLearner := append(three[:3:3], raft.Server{ID: "d", Suffrage: raft.Nonvoter})
	for _, c := range []struct {
		members []raft.Server
		sums    map[string]uint64
		odd     string
		decided bool
	}{
		{three, map[string]uint64{"a": 1, "b": 1, "c": 1}, "", true},
		{three, map[string]uint64{"a": 1, "b": 1}, "", true},
		{three, map[string]uint64{"a": 1, "b": 2, "c": 1}, "b", true},
		{three, map[string]uint64{"a": 2, "b": 1, "c": 1}, "a", true},
		{three, map[string]uint64{"a": 1, "b": 2}, "a b", false},
		{three, map[string]uint64{"a": 1, "b": 2, "c": 3}, "a b c", false},
		{three, map[string]uint64{"a": 1}, "", false},
		{withLearner, map[string]uint64{"a": 1, "b": 1, "c": 1, "d": 2}, "d", true},
		{withLearner, map[string]uint64{"a": 1, "b": 2, "d": 2}, "a b d", false},
		{three, nil, "", false},
	} {
		odd, decided := judge(c.members, c.sums)
		if got := strings.Join(odd, " "); got != c.odd || decided != c.decided {
			t.Errorf("%v: %q %v, want %q %v", c.sums, got, decided, c.odd, c.decided)
		}
	}
}

// TestSumStanding checks that a comparison does not wait for a replica that has missed the entry.
func TestSumStanding(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what         string
		r            sumReply
		at           uint64
		ready, never bool
	}{
		{"the entry hasn't come", sumReply{Applied: 8, Sum: store.Sum{Seed: 5}}, 9, false, false},
		{"nobody has it yet", sumReply{Applied: 8, Sum: store.Sum{Seed: 5}}, 0, false, false},
		{"it reads its state", sumReply{Applied: 12, Sum: store.Sum{Seed: 5, Index: 9}}, 9, false, false},
		{"it is through", sumReply{Applied: 12, Sum: store.Sum{Seed: 5, Index: 9, Ready: true}}, 9, true, false},
		{"a snapshot has the entry", sumReply{Applied: 12, Sum: store.Sum{Seed: 5}}, 9, false, true},
		{"it has started again", sumReply{Applied: 12}, 9, false, true},
	} {
		if ready, never := c.r.progress(5, c.at); ready != c.ready || never != c.never {
			t.Errorf("%s: ready %v, never %v", c.what, ready, never)
		}
	}
}
