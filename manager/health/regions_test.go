package health

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/regions/roster"
)

// inRegions makes the first database the home of a copy, and returns how that is.
func inRegions(c *Cluster) *roster.Status {
	c.Databases[0].Regions = &roster.Status{Name: "eu", Role: "home", Home: "eu", Homes: []roster.HomeRow{{Pattern: "*", Region: "eu"}},
		Regions: []roster.Row{{Name: "eu", Role: "home", Reached: true}, {Name: "us", Role: "copy", Reached: true, Late: 800, Lacks: 5}}}
	return c.Databases[0].Regions
}

// TestRegions: one sentence says what is wrong between regions, and it is an error if clients are refused.
func TestRegions(t *testing.T) {
	for want, change := range map[string]func(*roster.Status){
		"[]": func(*roster.Status) {},
		"[warning: orders cannot reach region us. Up to 7 writes exist only in this region.]": func(s *roster.Status) {
			s.Regions[1].Reached, s.Regions[1].Late, s.OnlyHere = false, 1e6, 7
		},
		"[error: orders cannot reach region us and is rejecting writes because its primary region is unreachable.]": func(s *roster.Status) {
			s.Regions[1].Reached, s.Regions[0].Problem, s.Homes[0].Region = false, "no route", "us"
		},
		"[error: orders cannot reach region us and is rejecting commands for lock:*.]": func(s *roster.Status) {
			s.Regions[1].Reached, s.Homes = false, []roster.HomeRow{{Pattern: "lock:*", Region: "us"}, {Pattern: "*", Region: roster.All}}
		},
		"[error: orders was removed by the other regions and is rejecting writes. 1 write exists only in this region.]": func(s *roster.Status) {
			s.Role, s.OnlyHere = "given-up", 1
		},
	} {
		c := well()
		change(inRegions(c))
		said := []string{}
		for _, f := range c.Report() {
			said = append(said, fmt.Sprint(f.Level, ": ", f.Text))
		}
		if got := fmt.Sprint(said); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// TestJoiningRegion: one that gets all data isn't late.
func TestJoiningRegion(t *testing.T) {
	c := well()
	inRegions(c).Regions[1] = roster.Row{Name: "us", Role: "joining", Reached: true, Late: 1e6}
	if all := c.Report(); len(all) > 0 {
		t.Errorf("%+v", all)
	}
}
