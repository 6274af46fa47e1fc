package core

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/slots"
)

// TestNewestHasWithoutLeader checks that a node which has a change does not wait for a leader.
func TestNewestHasWithoutLeader(t *testing.T) {
	c := NewCore(Options{})
	c.slotMap = slots.NewControl(func(*slots.Map) {}, nil)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if !(MapWriter{c}).NewestHas(ctx, func(*slots.Map) bool { return true }) || ctx.Err() != nil {
		t.Errorf("the change is not found at once: %v", ctx.Err())
	}
}
