package regions

import (
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestUndeclaredStreamChanges checks that changes which WATCH ignores reach a secondary region, if a
// cross-shard script makes them to a key that it has not declared.
func TestUndeclaredStreamChanges(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1, "--quorate-region", "eu")
		eu.divide(2)
		us := start(t, "us", 1, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		for _, keys := range [][2]string{{"a", "b"}, {"b", "a"}} { // Either shard may coordinate.
			stream := "{" + keys[0] + "}stream"
			eu.client(0).must("XADD "+stream+" 1 f v", "1-0",
				"EVAL return(redis.call('XGROUP','CREATE','"+stream+"','g',0)) 1 "+keys[1], "OK")
			us.await("XPENDING "+stream+" g", "[0 nil nil nil]")
		}
	})
}
