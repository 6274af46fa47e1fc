package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(name string, want bool, sleep func() bool) {
			start := time.Now()
			if got := sleep(); got != want || time.Since(start) != time.Second {
				t.Errorf("%s: %v after %v, want %v after 1s", name, got, time.Since(start), want)
			}
		}
		check("undisturbed", true, func() bool { return Sleep(t.Context(), time.Second) })

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		check("cancelled", false, func() bool { return Sleep(ctx, time.Hour) })

		stop := make(chan struct{})
		time.AfterFunc(time.Second, func() { close(stop) })
		check("stopped", false, func() bool { return SleepOrStop(t.Context(), stop, time.Hour) })
	})
}

func TestBackoff(t *testing.T) {
	check := func(b Backoff, delays ...time.Duration) {
		for range 2 {
			for i, want := range delays {
				if got := b.Next(); got != want {
					t.Errorf("%+v: delay %d is %v, want %v", b, i, got, want)
				}
			}
			b.Reset()
		}
	}
	check(Backoff{Min: 10, Max: 50}, 10, 20, 40, 50, 50)
	check(Backoff{Min: 8, Max: 20, Factor: 1.5}, 8, 12, 18, 20)
}
