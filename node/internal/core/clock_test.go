package core

import (
	"testing"
	"time"
)

func TestMedian(t *testing.T) {
	for want, all := range map[time.Duration][]time.Duration{3: {3}, 1: {5, 1}, 2: {9, 2, 1}, 4: {100, 4, 4, -100}} {
		if got := median(all); got != want {
			t.Errorf("%v of %v", got, all)
		}
	}
}
