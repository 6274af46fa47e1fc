package admin

import (
	"testing"

	"github.com/quorate/quorate/transport"
)

// TestDemotion: clients of a master that becomes a replica have to go, once there is another one, unless one of them wanted that.
func TestDemotion(t *testing.T) {
	var d demotion
	look := func(refuses, up, want bool, flag transport.Role) {
		t.Helper()
		if got := d.seen(refuses, up); got != want || d.role() != flag {
			t.Errorf("refuses %v, master up %v: %v %v, want %v %v", refuses, up, got, d.role(), want, flag)
		}
	}
	look(true, true, false, 0) // a replica from the beginning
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
