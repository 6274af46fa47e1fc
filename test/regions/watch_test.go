package regions

import (
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestWatchedKeysCountAtEveryNode runs transactions whose route depends on keys that they watch in
// the client's own region. Only one of its nodes is the primary, which holds such watches.
func TestWatchedKeysCountAtEveryNode(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const twoPrimaries = "-ERR The keys have different primary regions"
		_, us := pair(t, 1, 3)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("REGIONS HOME cache:* ALL", "OK")
		us.await("SET k old", "OK")
		for node := range 3 {
			c := us.client(node)
			c.insist("SET lock:1 old", "OK")

			// The second WATCH must not move the watch to eu, which would ignore the first key.
			c.must("WATCH lock:1", "OK", "WATCH k", "OK")
			us.await("SET lock:1 changed", "OK")
			c.must("MULTI", "OK", "SET k new", "QUEUED", "EXEC", twoPrimaries)

			c.must("WATCH lock:1", "OK", "MULTI", "OK", "GET k", "QUEUED", "EXEC", twoPrimaries)
			c.must("WATCH cache:1", "OK", "MULTI", "OK", "GET k", "QUEUED", "EXEC", "-ERR A transaction that runs in another region")
			c.must("WATCH lock:1", "OK", "MULTI", "OK", "EXEC", "[]")
		}
	})
}

// TestSecondWatchAfterSwitchover begins a watch in the primary region, and extends it when that has
// become a secondary one. The new primary region knows nothing of the first key.
func TestSecondWatchAfterSwitchover(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 3, 1)
		var clients []client
		for node := range 3 {
			c := eu.client(node)
			c.must("WATCH a", "OK")
			clients = append(clients, c)
		}
		eu.await("REGIONS HOME * us", "OK")
		us.await("SET a changed", "OK")
		for _, c := range clients {
			c.insist("SET b old", "OK")
			c.must("WATCH b", "OK", "MULTI", "OK", "SET b new", "QUEUED", "EXEC", "nil")
		}
	})
}

// TestWatchedKeyMovesToAnotherRegion assigns a watched key to another region before EXEC. The
// transaction must be aborted and not refused, because a retry succeeds.
func TestWatchedKeyMovesToAnotherRegion(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		_, us := pair(t, 1, 1)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("REGIONS HOME cache:* ALL", "OK")
		c := us.client(0)
		c.must("WATCH cache:1 lock:1", "OK")
		us.await("REGIONS HOME lock:* eu", "OK")
		c.must("MULTI", "OK", "SET lock:1 new", "QUEUED", "EXEC", "nil")
		c.insist("SET lock:1 old", "OK")
		c.must("WATCH cache:1 lock:1", "OK", "MULTI", "OK", "SET lock:1 new", "QUEUED", "EXEC", "[OK]")
	})
}
