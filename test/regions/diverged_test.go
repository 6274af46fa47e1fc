package regions

import (
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestRestoredPrimaryHasDivergedSlots restores a primary region that then writes to slots in which
// it has lost writes. Neither region's version of those slots includes the other's. The one with
// more writes wins, and the region must accept writes again.
func TestRestoredPrimaryHasDivergedSlots(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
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
	})
}

// TestSwitchoverAfterUnknownRegionReturns promotes a region that does not know that another one has
// joined. That one is therefore not removed, and returns with writes that the promotion gave up.
// They must not replace those that were acknowledged since.
func TestSwitchoverAfterUnknownRegionReturns(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		ap := start(t, "ap", 1)
		must := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		must(us.Terminate(0))
		ap.await("REGIONS JOIN ap "+eu.gate.addr(), "OK")
		eu.client(0).must("INCR k", "1", "INCR k", "2")
		ap.await("GET k", "2")
		must(eu.Terminate(0), ap.Terminate(0), us.Restart(0))
		us.await("REGIONS PROMOTE", "us is the primary region")
		us.await("SET k promoted", "OK")

		us.gate.stalled.Store(true)
		must(ap.Restart(0))
		ap.shows("home=us")
		c := us.client(0)
		c.send("REGIONS HOME * ap")
		ap.shows("home=ap")
		us.gate.stalled.Store(false)
		us.gate.drop()
		if reply := c.receive(); reply != "OK" {
			t.Fatal(reply)
		}
		ap.client(0).must("GET k", "promoted")
		equal(us, ap)
	})
}

// TestRestoredPrimaryDoesNotRevertSecondary restores a primary region that lacks only another
// region's writes. It cannot start a new incarnation, because a third region is down.
func TestRestoredPrimaryDoesNotRevertSecondary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		ap := start(t, "ap", 1)
		ap.await("REGIONS JOIN ap "+eu.gate.addr(), "OK")
		ap.await("DBSIZE", "0")
		putBack := eu.backUp()
		us.await("REGIONS HOME * us", "OK")
		us.await("SET k kept", "OK")
		eu.await("REGIONS HOME * eu", "OK")
		us.await("REGIONS CONFIRM 2 60000", "2")
		if err := ap.Terminate(0); err != nil {
			t.Fatal(err)
		}

		us.gate.stalled.Store(true) // Otherwise eu may fetch the slot first.
		putBack()
		c := us.client(0)
		until(t, "us tries to replicate from eu", func() error {
			c.must("GET k", "kept")
			if status := c.reply("REGIONS"); !strings.Contains(status, "has lost writes") {
				return errors.New(status)
			}
			return nil
		})
		us.gate.stalled.Store(false)
		us.gate.drop()
		eu.await("GET k", "kept")
		eu.await("REGIONS PROMOTE", "eu is the primary region")
		eu.await("APPEND k !", "5")
		equal(eu, us)
	})
}

// TestRestoredSuccessorDoesNotRevertSecondary restores the primary region from files that were
// copied while it was still catching up. They have the current view, so the secondary region can
// replicate from it before a heartbeat reveals the loss.
func TestRestoredSuccessorDoesNotRevertSecondary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		us.await("REGIONS HOME * us", "OK")
		us.gate.shut(true)
		us.await("SET k kept", "OK")
		us.client(0).send("REGIONS HOME * eu")
		eu.shows("role=heir")
		putBack := eu.backUp()
		us.gate.shut(false)
		eu.await("GET k", "kept")
		us.shows("role=copy", "eu.role=home")

		us.gate.shut(true) // Otherwise eu may fetch the slot first.
		putBack()
		c := us.client(0)
		until(t, "us tries to replicate from eu", func() error {
			c.must("GET k", "kept")
			if status := c.reply("REGIONS"); !strings.Contains(status, "has lost") {
				return errors.New(status)
			}
			return nil
		})
		us.gate.shut(false)
		eu.await("APPEND k !", "5")
		equal(eu, us)
	})
}
