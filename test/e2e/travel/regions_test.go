package travel

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// ownedPatterns match the keys that get a primary region. Each group gets the same one. They include
// all types that cannot be merged.
var ownedPatterns = []string{"*:series {a}raw {b}sum", "*:bloom *:cuckoo *:cms", "*:topk *:tdigest",
	"*:vectors *:suggestions", "{a}stale {a}events"}

// restoreIntoRegions restores in the first of two regions, and compares both with the source. If
// both regions write, the restore uses commands, and some keys belong to a random region.
func restoreIntoRegions(t *testing.T, r *rand.Rand, src *source, shards int, bothWrite bool) {
	secret := []string{"--quorate-region-secret", "the secret of these regions"}
	eu, us := start(t, shards, secret...), start(t, 1+r.IntN(maxShards), secret...)
	e2e.AwaitText(t, eu.addr, "REGIONS", "CREATE", "eu")
	e2e.AwaitText(t, us.addr, "REGIONS", "JOIN", "us", eu.addr)
	us.catchUp(t, eu)
	atomic, dropped := "yes", []aspect(nil)
	if bothWrite {
		atomic, dropped = "no", []aspect{captures}
		for _, patterns := range ownedPatterns {
			home := []string{"eu", "us"}[r.IntN(2)]
			t.Logf("region of %s: %s", patterns, home)
			for pattern := range strings.FieldsSeq(patterns) {
				e2e.AwaitText(t, eu.addr, "REGIONS", "HOME", pattern, home)
			}
		}
		e2e.AwaitText(t, eu.addr, "REGIONS", "HOME", "*", "ALL")
		e2e.Eventually(t, "the second region writes", func() error {
			if !strings.Contains(flatten(us.do(t, "REGIONS")), "role active") {
				return e2e.ErrNotYet
			}
			return nil
		})
	}
	for _, tag := range tags {
		e2e.AwaitText(t, us.addr, "SET", tag+"stale", "1")
	}
	eu.catchUp(t, us)

	e2e.MustRun(t, eu.restoreArgs(src.directory, "--verify"), "atomic: "+atomic)
	us.catchUp(t, eu)
	eu.catchUp(t, us)
	want := src.contents.without(dropped...)
	eu.contents(t).mustEqual(t, want)
	e2e.Eventually(t, "the definitions arrive", func() error {
		got := us.contents(t)
		for _, a := range []aspect{libraries, indexes, captures} {
			if !maps.Equal(got[a], want[a]) {
				return fmt.Errorf("%s: got %q, want %q", a, got[a], want[a])
			}
		}
		got.mustEqual(t, want)
		return nil
	})
}

// catchUp waits until a region has all writes of another.
func (s server) catchUp(t *testing.T, other server) {
	t.Helper()
	token := e2e.AwaitText(t, other.addr, "REGIONS", "TOKEN")
	e2e.Eventually(t, "the region catches up", func() error {
		r, err := e2e.Ask(s.addr, "REGIONS", "AWAIT", token, "1000")
		if err == nil && flatten(r) != "1" {
			return e2e.ErrNotYet
		}
		return err
	})
}
