package monotonic

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestRoundTripKeepsMonotonicClock checks that a reading yields a time with a monotonic part.
func TestRoundTripKeepsMonotonicClock(t *testing.T) {
	now := time.Now()
	if back := Time(Of(now)); back.Sub(now) != 0 || !strings.Contains(back.String(), " m=") {
		t.Errorf("%v became %v", now, back)
	}
	if age := Since(0); age < 20*365*24*time.Hour || time.Since(Time(0)) < age {
		t.Errorf("the zero reading is %v old, or %v as a time", age, time.Since(Time(0)))
	}
}

// TestSimulatedTime checks the readings in a bubble, whose clock is earlier than the origin.
func TestSimulatedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := Now()
		time.Sleep(time.Hour)
		if began <= 0 || Since(began) != time.Hour || time.Since(Time(began)) != time.Hour || Of(time.Now()) != Now() {
			t.Errorf("the reading %d is %v old", began, Since(began))
		}
	})
}
