package regions

import (
	"errors"
	"regexp"
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestCaptureAcrossRegions reads a capture in a secondary region that joins later, and keeps it and its
// consumer group through a switchover.
func TestCaptureAcrossRegions(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1, "--quorate-region", "eu")
		home := eu.client(0)
		eu.shows("role=home")
		home.must("CHANGES CREATE s", "OK", "XGROUP CREATE s g $", "OK", "SET a 1", "OK")
		us := start(t, "us", 1, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		us.await("XLEN s", "2")
		if err := us.Divide(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
		c := us.client(0)
		home.must("SET a 2", "OK")
		c.send("CHANGES HEAD s")
		head := c.receive()
		c.must("GET a", "2", "XLEN s", "3")
		home.must("CHANGES HEAD s", head)
		c.must("CHANGES HEAD none", `-ERR no such capture "none" in this database: see CHANGES LIST`,
			"CHANGES DROP s", "-ERR this is not the primary region: send this CHANGES command to the primary region",
			"REGIONS HOME * ALL", "-ERR only one region can write while captures exist: remove them with CHANGES DROP first",
			"FLUSHALL", "OK", "SET b 1", "OK")
		us.await("XLEN s", "5")
		home.must("REGIONS HOME * us", "OK")
		home.send("CHANGES HEAD s")
		if head := home.receive(); head[0] == '-' {
			t.Errorf("CHANGES HEAD in the former primary region: %s", head)
		}
		home.must("MSET a 2 b 2 c 2", "OK")
		read, want := "", regexp.MustCompile(`put.*flush.*put.*region.*put.*put.*put`)
		until(t, "the group has read everything", func() error {
			home.send("XREADGROUP GROUP g me STREAMS s >")
			if read += home.receive(); !want.MatchString(read) {
				return errors.New(read)
			}
			return nil
		})
		c.must("CHANGES DROP s", "1")
		eu.await("EXISTS s", "0")
		eu.await("REGIONS HOME * ALL", "OK")
		c.must("CHANGES CREATE s", "-ERR a database cannot have captures if several regions write to it, or have done so")
	})
}
