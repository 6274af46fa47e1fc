package regions

import (
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestRenewalDuringOutage: a key expires in one region while the other renews it. It stays, without
// the element that was removed meanwhile. A key that nobody has renewed expires in both.
func TestRenewalDuringOutage(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		a.must("SADD rights read admin", "2", "SET unused v", "OK", "PEXPIRE rights 600000", "1", "REGIONS CONFIRM 1 60000", "1")
		part(true, eu, us)
		b.must("EXPIRE rights 3600", "1")
		a.must("SREM rights admin", "1", "PEXPIRE rights 1", "1", "PEXPIRE unused 1", "1")
		eu.await("DBSIZE", "0")
		part(false, eu, us)
		eu.await("SMEMBERS rights", "[read]")
		us.await("SMEMBERS rights", "[read]")
		us.await("EXISTS unused", "0")
		equal(eu, us)
	})
}
