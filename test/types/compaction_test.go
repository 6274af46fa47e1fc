package types

import (
	"strings"
	"testing"
)

// TestCompactionInSecondaryRegion uses a rule between two slots, which regions replicate separately.
func TestCompactionInSecondaryRegion(t *testing.T) {
	r := startRegions(t, nil)
	must(t, r.us, "READONLY")
	for _, line := range []string{
		"TS.CREATE raw", "TS.CREATE sum LABELS t sum", "TS.CREATERULE raw sum AGGREGATION sum 10",
		"TS.MADD raw 1 1 raw 11 2 raw 21 4 raw 2 8", "TS.DEL raw 11 11", "TS.INCRBY raw 1",
		"RENAME raw {raw}2", "RENAME sum total", "TS.ADD {raw}2 3 1",
	} {
		must(t, r.eu, strings.Fields(line)...)
	}
	catchUp(t, r.eu, r.us)
	for _, line := range []string{"DUMP {raw}2", "DUMP total", "TS.MRANGE - + LATEST FILTER t=sum"} {
		args := strings.Fields(line)
		if got, want := must(t, r.us, args...).Raw, must(t, r.eu, args...).Raw; string(got) != string(want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
