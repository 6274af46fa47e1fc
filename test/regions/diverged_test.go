package regions

import "testing"

// TestRestoredPrimaryHasDivergedSlots restores a primary region that then writes to slots in which
// it has lost writes. Neither region's version of those slots includes the other's. The one with
// more writes wins, and the region must accept writes again.
func TestRestoredPrimaryHasDivergedSlots(t *testing.T) {
	t.Parallel()
	eu, us := pair(t, 1, 1)
	putBack := eu.backUp()
	us.await("REGIONS HOME * us", "OK")
	us.await("INCR a", "1")
	us.client(0).must("INCR a", "2", "INCR b", "1")
	eu.await("REGIONS HOME * eu", "OK")
	eu.await("INCR lost", "1")
	eu.client(0).must("INCR lost", "2", "REGIONS CONFIRM 1 60000", "1")

	part(true, eu, us)
	putBack()
	eu.await("SET a restored", "OK")
	eu.client(0).must("SET b first", "OK", "SET b restored", "OK")
	part(false, eu, us)

	eu.await("MGET lost a b", "[2 2 restored]")
	eu.await("INCR lost", "3")
	equal(eu, us)
}
