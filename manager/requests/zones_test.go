package requests

import (
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// TestSetZone checks that replicas which end up in one zone move if they can, and are reported if not.
func TestSetZone(t *testing.T) {
	q, c, _ := begin(t, 4)
	c.Set(t, func(s *state.State) {
		s.Databases[1] = &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db", Replicated: true, Zones: true}}
		for id, zone := range []string{"a", "b", "c"} {
			s.Machines[id+1].Zone = zone
			s.AddMember(s.Databases[1], id+1).Joined = true
		}
		s.Machines[4].Zone = "a"
	})
	if _, err := q.SetZone(t.Context(), "ann", 3, "a\"\nport 1"); err == nil {
		t.Error("an invalid zone is accepted")
	}
	warnings, err := q.SetZone(t.Context(), "ann", 3, "b")
	if d := c.State().Databases[1]; err != nil || len(warnings) != 1 || d.MemberOn(3).Leaving || c.State().Machines[3].Zone != "b" {
		t.Fatalf("with only two zones: %q, %v", warnings, err)
	}
	warnings, err = q.SetZone(t.Context(), "ann", 4, "c")
	if d := c.State().Databases[1]; err != nil || warnings != nil || !d.MemberOn(3).Leaving || d.MemberOn(4) == nil {
		t.Errorf("with three zones again: %q, %v", warnings, err)
	}
}
