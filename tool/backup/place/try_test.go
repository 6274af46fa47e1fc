package place

import (
	"context"
	"testing"
)

// TestTryCancelled cancels a test of each kind of location after each step, with default options.
// The test file must not be left behind.
func TestTryCancelled(t *testing.T) {
	for kind, start := range written {
		t.Run(kind, func(t *testing.T) {
			text, _ := start(t)
			for _, last := range []string{"write", "list", "read"} {
				ctx, cancel := context.WithCancel(t.Context())
				err := Try(ctx, text, false, Options{}, func(step string) {
					if step == last {
						cancel()
					}
				})
				cancel()
				if left, bad := open(t, text).List(t.Context()); bad != nil || len(left) > 0 {
					t.Errorf("cancelled after %s (%v): %v is left: %v", last, err, left, bad)
				}
			}
		})
	}
}

// TestTryLosesConnection makes the deletion of the test file fail too, with default options.
func TestTryLosesConnection(t *testing.T) {
	for kind, start := range written {
		t.Run(kind, func(t *testing.T) {
			text, l := start(t)
			if l == nil {
				return
			}
			err := Try(t.Context(), text, false, Options{Patience: 1}, func(string) { l.breaks.Store(1 << 30) })
			if err == nil {
				t.Error("no error")
			}
		})
	}
}
