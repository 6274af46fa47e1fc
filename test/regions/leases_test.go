package regions

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestLeasesAcrossRegions uses a lease through a secondary region, and keeps it through a switchover.
// Regions that do not support leases exclude them, and are excluded by them.
func TestLeasesAcrossRegions(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1, "--quorate-region", "eu")
		home := eu.client(0)
		eu.shows("role=home")
		home.send("LEASE ACQUIRE {a}l me 600000")
		token := home.receive()

		us := start(t, "us", 1, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		us.await("GET {a}l", "me")
		c := us.client(0)
		c.must("LEASE ACQUIRE {a}l other 1000 WAIT 1", "nil", "FENCE {a}l "+token+" ATTACH SET {a}k v", "OK", "GET {a}k", "v")
		home.must("REGIONS HOME * us", "OK", "LEASE RENEW {a}l "+token, "OK")

		old := start(t, "old", 1, "--quorate-feature-level", "6", "--quorate-region", "old", "--quorate-region-of", us.gate.addr())
		until(t, "the old region is refused", func() error {
			if log := old.LogTails(20); !strings.Contains(log, "the database has leases") {
				return errors.New(log)
			}
			return nil
		})
		c.must("LEASE RELEASE {a}l "+token, "1", "SET taken 1", "OK")
		eu.await("EXISTS {a}l {a}k", "0")
		old.await("GET taken", "1")
		us.await("LEASE ACQUIRE taken me 1000", "-ERR LEASE ACQUIRE needs feature level 7 in all regions: upgrade the other regions first")
	})
}
