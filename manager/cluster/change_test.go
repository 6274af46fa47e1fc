package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// TestTurns: a change that waits for others is given up before its client is, and one whose client has gone isn't made.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, began := make(changeLock, 1), time.Now()
		if err := all.lock(t.Context()); err != nil {
			t.Fatal(err)
		}
		var busy *state.Problem
		if err := all.lock(t.Context()); !errors.As(err, &busy) || !busy.Busy || time.Since(began) > 30*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := all.lock(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("for nobody: %v", err)
		}
		all.unlock()
		if err := all.lock(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("for nobody, though it could be: %v", err)
		}
		if err := all.lock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
