package regions

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestMessagesAndQueriesOfSecondary covers two things that involve the sessions of both regions.
func TestMessagesAndQueriesOfSecondary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1, "--quorate-region", "eu")
		eu.shows("role=home")
		eu.client(0).must("SET a 1", "OK")
		us := start(t, "us", 1, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		us.await("GET a", "1")
		if err := us.Divide(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		us.client(0).must("EVAL return(redis.call('incr',KEYS[1])+redis.call('pubsub','numpat')) 1 a", "2", "GET a", "2",
			"PUBLISH news "+strings.Repeat("x", 17<<20), "-ERR The message is too large to be sent to the other nodes")
	})
}
