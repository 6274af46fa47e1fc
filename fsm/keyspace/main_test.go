package keyspace

import (
	"runtime/debug"
	"testing"
)

// TestMain makes collections rarer. The tests allocate much and keep little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
