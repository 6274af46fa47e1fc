package placement

import (
	"testing"

	"github.com/quorate/quorate/store"
)

// TestRoomIsRemembered checks that a full disk is remembered when a new control leader has no
// report of it yet.
func TestRoomIsRemembered(t *testing.T) {
	t.Parallel()
	var r room
	r.learn(map[string]store.Shortage{"a": store.Enough, "b": store.Short}, false)
	r.learn(map[string]store.Shortage{"a": store.Enough}, false)
	if got := (*r.others.Load())["b"]; got != store.Short {
		t.Errorf("b is %d", got)
	}
	r.learn(map[string]store.Shortage{"b": store.Enough}, false)
	if got := (*r.others.Load())["b"]; got != store.Enough {
		t.Errorf("with room again b is %d", got)
	}
	r.learn(map[string]store.Shortage{"b": store.Short}, false)
	r.learn(nil, true)
	if got := (*r.others.Load())["b"]; got != store.Enough {
		t.Errorf("b is %d although the leader knows of no full disk", got)
	}
}

// TestMajorityShortage checks that the best majority of the voters determines a group's disk state.
func TestMajorityShortage(t *testing.T) {
	t.Parallel()
	const ok, short, spent = store.Enough, store.Short, store.Spent
	for _, c := range []struct {
		what    string
		voters  int
		reached []store.Shortage
		want    store.Shortage
	}{
		{"alone and full", 1, []store.Shortage{short}, short},
		{"one of three is full", 3, []store.Shortage{spent, ok, ok}, ok},
		{"two of three are full", 3, []store.Shortage{short, ok, spent}, short},
		{"two logs of three can't store anything", 3, []store.Shortage{ok, spent, spent}, spent},
		{"one of three is full and one is away", 3, []store.Shortage{ok, short}, short},
		{"there is no majority at all", 3, []store.Shortage{short}, ok},
		{"two of five are full and one is away", 5, []store.Shortage{ok, short, ok, short}, short},
	} {
		if got := majorityShortage(c.voters, c.reached); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
}
