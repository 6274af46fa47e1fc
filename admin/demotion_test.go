package admin

import (
	"testing"

	"github.com/quorate/quorate/transport"
)

// TestDemotion checks that a demoted primary disconnects its clients once there is a new primary,
// unless a client requested the change.
func TestDemotion(t *testing.T) {
	var d demotion
	look := func(refuses, up, want bool, flag transport.Role) {
		t.Helper()
		if got := d.seen(refuses, up); got != want || d.role() != flag {
			t.Errorf("refuses %v, master up %v: %v %v, want %v %v", refuses, up, got, d.role(), want, flag)
		}
	}
	look(true, true, false, 0) // It starts as a replica.
	look(false, true, false, transport.Demoted)
	look(true, false, false, transport.Demoted)
	look(true, true, true, 0)
	look(true, true, false, 0)
	look(false, true, false, transport.Demoted)
	d.byHand.Store(true)
	look(true, true, false, 0)
	look(false, true, false, transport.Demoted)
	look(true, true, true, 0)
}
