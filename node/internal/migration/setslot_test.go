package migration

import (
	"context"
	"errors"
	"testing"
)

// TestSetSlotEndsWithContext checks that a client who waits for a slot cannot delay a shutdown.
func TestSetSlotEndsWithContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	neverFinishes := func() bool {
		cancel()
		return true
	}
	var a assigning
	if err := a.want(ctx, 2, "node", neverFinishes); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %v", err, context.Canceled)
	}
}
