// Package travel tests that data survives each way in which it can leave and enter a server, and
// that an atomic restore has the effects that docs/backup.md specifies.
//
// TestTravel runs one round with a fixed seed. To search for faults, run:
//
//	QUORATE_SEED=new go test -tags hooks ./test/e2e/travel -travel.rounds=20 -timeout=1h
//
// Without the tag, the servers ignore the random limits.
package travel
