package server

import (
	"testing"

	"github.com/quorate/quorate/transport"
)

// kept keeps the compiler from leaving out what a test counts.
var kept transport.Router

// TestRouterForTLS: a session with TLS asks for its router several times in each command, which must not allocate.
func TestRouterForTLS(t *testing.T) {
	r := &router{}
	if n := testing.AllocsPerRun(100, func() { kept = r.ForTLS() }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
