package placement

import (
	"testing"
)

// TestShareOf checks how a full node's memory is divided among shards.
func TestShareOf(t *testing.T) {
	check := func(what string, want, wantOthers, limit, used, total, growth, rivals int64) {
		t.Helper()
		if share, others := shareOf(limit, used, total, growth, rivals); share != want || others != wantOthers {
			t.Errorf("%s: %d, and %d by others, want %d and %d", what, share, others, want, wantOthers)
		}
	}
	check("what is free is for whoever comes", 400, 0, 1000, 100, 700, 0, 600)
	check("at the limit a group keeps what it has", 250, 0, 1000, 250, 1000, 0, 750)
	check("above it all give in proportion", 200, 800, 1000, 400, 2000, 0, 1600)
	check("who has the best keys gives all", 300, 0, 1000, 400, 1100, 0, 0)
	check("and pays for its growth", 250, 0, 1000, 250, 1000, 80, 0)
	check("with keys like the others' it pays in proportion", 250+60, 60, 1000, 250, 1000, 80, 750)
	check("but not for what is free", 125+60+10, 10, 1000, 125, 940, 80, 125)
	check("however little it is", 1+1, 1, 1000, 1, 1000, 2, 999)
}
