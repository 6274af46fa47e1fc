package regions

import (
	"testing"
)

func TestRoleNames(t *testing.T) {
	activeActive := func(s *state) { s.All, s.Merges = true, true }
	for name, c := range map[string]struct {
		change func(*state)
		want   string // the roles of eu and us, as us shows them
	}{
		"secondary region":      {func(*state) {}, "home copy"},
		"first copy":            {func(s *state) { s.Joining = true }, "home joining"},
		"during a switchover":   {func(s *state) { s.MoveHome(us) }, "copy heir"},
		"after a switchover":    {func(s *state) { s.Home = us }, "copy home"},
		"active-active":         {activeActive, "active active"},
		"joining active-active": {func(s *state) { activeActive(s); s.Joining = true }, "active joining"},
		"lost writes":           {func(s *state) { activeActive(s); s.Lost() }, "active restored"},
		"back to one primary":   {func(s *state) { s.Merges = true }, "home copy"},
	} {
		s := membershipOf(us)
		c.change(s)
		if got := roleOf(s, s.Member(eu), false) + " " + roleOf(s, s.Member(us), s.Joining); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
