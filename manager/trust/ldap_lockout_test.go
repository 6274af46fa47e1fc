package trust

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// TestGuests: names of a directory are locked in whatever form they come, but for an address from which they have logged in.
func TestGuests(t *testing.T) {
	rules := (&state.Cluster{}).Lockout()
	var locked atomic.Int32
	g := NewGuests(func(Attempt, time.Time) { locked.Add(1) })
	asks := func(name, from string, round int, right bool) bool {
		t.Helper()
		got, err := g.Right(t.Context(), name, from, round, rules, func() (bool, error) { return right, nil })
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if !asks("alice b", "10.0.0.1:1", 0, true) {
		t.Fatal("the right password is refused")
	}
	for _, name := range []string{"alice b", "ALICE  b", " alice b", "ａlice b", "al\u00adice b"} {
		if asks(name, "10.0.0.2:1", 0, false) {
			t.Errorf("%q gets in with a wrong password", name)
		}
	}
	if asks("alice b", "10.0.0.3:1", 0, true) || locked.Load() != 1 {
		t.Errorf("after wrong passwords she gets in from a new address, or was locked %d times", locked.Load())
	}
	if !asks("alice b", "10.0.0.1:1", 0, true) || !asks("bob", "10.0.0.2:1", 0, true) || !asks("alice b", "10.0.0.3:1", 1, true) {
		t.Error("the lock also holds for where she always comes from, for somebody else, or after it was ended")
	}
	for _, name := range []string{"", "\u00ad", strings.Repeat("a", maxNameLength+1), strings.Repeat("\ufdfa", maxNameLength/3)} {
		if asks(name, "", 0, true) {
			t.Errorf("%.10q is somebody", name)
		}
	}
	down := errors.New("down")
	for range 10 {
		if _, err := g.Right(t.Context(), "carol", "", 0, rules, func() (bool, error) { return false, down }); !errors.Is(err, down) {
			t.Error(err)
		}
	}
	if !asks("carol", "", 0, true) {
		t.Error("an outage has locked somebody out")
	}
}

// TestGuestsAtOnce: who sends many guesses at the same time has few of them looked at, and nobody fills the memory with names.
func TestGuestsAtOnce(t *testing.T) {
	rules := (&state.Cluster{}).Lockout()
	g := NewGuests(nil)
	var asked atomic.Int32
	var wg sync.WaitGroup
	for range 200 {
		wg.Go(func() {
			_, err := g.Right(t.Context(), "alice", "", 0, rules, func() (bool, error) {
				asked.Add(1)
				time.Sleep(time.Millisecond)
				return false, nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if n := int(asked.Load()); n < rules.Threshold || n >= rules.Threshold+maxConcurrent {
		t.Errorf("%d guesses were looked at", n)
	}
	for i := range maxGuests + 100 {
		if _, err := g.Right(t.Context(), fmt.Sprint(i), "", 0, rules, func() (bool, error) { return false, nil }); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(g.lockout.all); n != maxGuests || len(g.queues) > 0 {
		t.Errorf("%d names are counted, and %d wait", n, len(g.queues))
	}
	if right, _ := g.Right(t.Context(), "alice", "", 0, rules, func() (bool, error) { return true, nil }); right {
		t.Error("other names have ended the lock")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	g.queues["bob"] = &queue{slots: make(chan struct{}), length: 1}
	if _, err := g.Right(ctx, "bob", "", 0, rules, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("who has gone is still waiting: %v", err)
	}
}
