package sim

import (
	"runtime/debug"
	"testing"
)

// TestMain makes collections rarer. The simulations allocate much and keep little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
