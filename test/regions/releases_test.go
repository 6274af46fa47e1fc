package regions

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// TestMixedReleases runs one region of the previous release and one of the current build. Each
// joins the other, forwards writes to it, and merges concurrent writes in active-active mode.
func TestMixedReleases(t *testing.T) {
	t.Parallel()
	old := harness.Previous(t)
	for name, binaries := range map[string][2]string{"old primary": {old, ""}, "new primary": {"", old}} {
		t.Run(name, func(t *testing.T) {
			eu, us := startBinary(t, binaries[0], "eu", 1), startBinary(t, binaries[1], "us", 1)
			eu.await("REGIONS CREATE eu", "OK")
			a := eu.client(0)
			a.must("HSET h f v", "1", "ZADD z 1 m", "1", "SET s v EX 3600", "OK", "XADD x 1-1 f v", "1-1")
			us.await("REGIONS JOIN us "+eu.gate.addr(), "OK")
			us.await("DBSIZE", "4")
			b := us.client(0)
			for i := range 20 {
				[]client{a, b}[i%2].insist("INCR n", fmt.Sprint(i+1))
			}
			equal(eu, us)

			eu.await("REGIONS HOME * ALL", "OK")
			eu.shows("role=active")
			us.shows("role=active")
			a.insist("SADD set a", "1")
			b.insist("SADD set b", "1")
			part(true, eu, us)
			a.insist("INCRBY n 100", "120")
			b.insist("INCRBY n 1000", "1020")
			part(false, eu, us)
			for _, r := range []*region{eu, us} {
				r.await("GET n", "1120")
				r.await("SCARD set", "2")
			}
			equal(eu, us)
		})
	}
}
