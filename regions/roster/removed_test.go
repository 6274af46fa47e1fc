package roster

import (
	"errors"
	"testing"
)

// TestRemovedPatternStaysRemoved: an older membership does not bring a pattern back, the home that
// inherits its keys waits, and the pattern can be added again.
func TestRemovedPatternStaysRemoved(t *testing.T) {
	r, err := Found("db", "eu", nil)
	if err = errors.Join(err, r.SetHome("a:b:*", 0), r.SetHome("a:*", r.ID), r.SetHome("c:*", r.ID)); err != nil {
		t.Fatal(err)
	}
	r.BeginKeys()
	older := r.Roster.Clone()
	if err := r.RemoveHome("a:b:*"); err != nil {
		t.Fatal(err)
	}
	r.merge(&older)
	older.merge(&r.Roster)
	if h := r.HomeOf([]byte("a:b:1")); h.Pattern != "a:*" || h.Ready || !r.HomeOf([]byte("c:1")).Ready || older.View() != r.View() {
		t.Fatalf("after the removal: %+v and %+v", r.Homes, older.Homes)
	}
	if err := r.SetHome("a:b:*", r.ID); err != nil {
		t.Fatal(err)
	}
	if older.merge(&r.Roster); older.HomeOf([]byte("a:b:1")).Pattern != "a:b:*" {
		t.Errorf("the pattern was not added again: %+v", older.Homes)
	}
}
