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

// TestLastAssignmentWins assigns a slot to the target of the running batch, while an assignment to
// another node is queued.
func TestLastAssignmentWins(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	a := assigning{now: map[int]string{2: "b"}, wanted: map[int]string{2: "a"}}
	if err := a.want(ctx, 2, "b", func() bool { return true }); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %v", err, context.Canceled)
	}
	if got := a.nextOf(2); got != "b" {
		t.Errorf("the slot moves to %q, want b", got)
	}
}
