package retry

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBudgetCountsOnlyChargedTimeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		for failure := 1; failure <= 5; failure++ {
			time.Sleep(time.Minute) // A wait for a lock.
			began := time.Now()
			time.Sleep(BudgetTime / 5)
			for layer := range 3 {
				if left := b.Charge(began); left != (failure < 5) {
					t.Fatalf("failure %d, layer %d: time is left: %v", failure, layer, left)
				}
			}
		}
		if b.Refill(); !b.Charge(time.Now()) {
			t.Error("the budget is empty after Refill")
		}
	})
}

func TestBudgetOutlastsOneLongPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		for _, want := range []bool{true, false} {
			began := time.Now()
			if time.Sleep(time.Minute); b.Charge(began) != want {
				t.Errorf("time is left: %t", !want)
			}
		}
	})
}
