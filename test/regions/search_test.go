package regions

import (
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestSearchAcrossRegions uses an index in a secondary region that joins later, after a switchover, and
// while both regions write.
func TestSearchAcrossRegions(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const query = "FT.SEARCH i red NOCONTENT"
		eu := start(t, "eu", 1, "--quorate-region", "eu")
		first := eu.client(0)
		eu.shows("role=home")
		first.must("FT.CREATE i SCHEMA t TEXT", "OK", "HSET a t red", "1")
		us := start(t, "us", 1, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		us.await(query, "[1 a]")
		if err := us.Divide(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		second := us.client(0)
		second.must("FT.CREATE i SCHEMA t TEXT", "-Index already exists", // Applications expect this when they start.
			"FT.CREATE j SCHEMA t TAG", "-ERR this is not the primary region: change indexes in the primary region",
			"HSET b t red", "1", query, "[2 a b]")
		first.must("FLUSHALL", "OK")
		us.await("FT._LIST", "[]")

		first.must("FT.CREATE i SCHEMA t TEXT", "OK", "HSET b t red", "1", "REGIONS HOME * us", "OK")
		us.await(query, "[1 b]")
		us.await("REGIONS HOME * ALL", "OK")
		eu.await("HSET c t red", "1")
		us.await("HSET d t red", "1")
		us.await("FT.ALIASADD live i", "OK")
		eu.await("FT.SEARCH live red NOCONTENT", "[3 b c d]")
		us.await(query, "[3 b c d]")
		second.must("FT.DROPINDEX i DD", "OK")
		eu.await("FT._LIST", "[]")
		eu.await("DBSIZE", "0")
		second.must("FT._LIST", "[]")
	})
}

// TestQuerySeesForwardedWrite: while a secondary region cannot take in writes, a query fails rather than
// miss one that the region has acknowledged.
func TestQuerySeesForwardedWrite(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const query = "FT.SEARCH i * NOCONTENT"
		eu, us := pair(t, 1, 1)
		eu.client(0).must("FT.CREATE i SCHEMA t TAG", "OK")
		us.await(query, "[0]")
		eu.gate.stalled.Store(true)
		us.client(0).must("HSET k t x", "1", query, "-TRYAGAIN This region has not yet received")
		us.client(0).must("READONLY", "OK", query, "[0]")
	})
}
