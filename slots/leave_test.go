package slots

import (
	"fmt"
	"testing"
)

// TestDropWithFullMoveHistory deletes the target of migrations whose end evicts older ones.
func TestDropWithFullMoveHistory(t *testing.T) {
	m := fiveNodes(t)
	m.Nodes["n0"].Failed, m.Nodes["n1"].Failed = false, false
	empty := m.HomeOf("n4").ID
	m.set(m.RangesOf(empty), 1)
	for i := range endedMoves {
		m.Moves = append(m.Moves, &Move{ID: fmt.Sprint(i), Ended: 1})
	}
	m.Moves = append(m.Moves, &Move{ID: "a", To: empty}, &Move{ID: "b", To: empty}, &Move{ID: "other", To: 2})
	for _, ch := range []*Change{{Leave: &Leave{Node: "n4"}}, {Follow: &Follow{Node: "n4", Of: "n3"}}} {
		next, err := m.With(ch)
		if err != nil {
			t.Fatal(err)
		}
		for id, want := range map[string]string{"a": "failed", "b": "failed", "other": ""} {
			if got := next.MoveOf(id).State; got != want {
				t.Errorf("migration %s has state %q, want %q", id, got, want)
			}
		}
		if len(next.Moves) != endedMoves+1 {
			t.Errorf("the map has %d migrations, want %d", len(next.Moves), endedMoves+1)
		}
	}
}
