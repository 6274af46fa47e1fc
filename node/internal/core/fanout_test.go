package core

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestTurns checks that a Rotation limits each round, reaches every target and respects pauses.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked Rotation
		all, pause := []string{"a", "b", "c", "d", "e"}, func(string) time.Duration { return 10 * time.Second }
		for i, want := range [][]string{{"a", "b"}, {"c", "d"}, {"e"}, {}} {
			if got := asked.Next(all, 2, pause); !slices.Equal(got, want) {
				t.Errorf("look %d asks %v, not %v", i, got, want)
			}
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
		if got := asked.Next([]string{"e", "d", "c", "a"}, 2, pause); !slices.Equal(got, []string{"a", "d"}) {
			t.Errorf("those who have waited longest are %v", got)
		}
	})
}
