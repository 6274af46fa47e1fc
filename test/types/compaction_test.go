package types

import (
	"fmt"
	"strings"
	"testing"
)

// TestCompactionInSecondaryRegion uses a rule between two slots, which regions replicate separately.
func TestCompactionInSecondaryRegion(t *testing.T) {
	r := startRegions(t, nil)
	must(t, r.us, "READONLY")
	samples := []byte("TS.MADD")
	for i := range 1200 {
		samples = fmt.Appendf(samples, " short %d 1", i)
	}
	for _, line := range []string{
		"TS.CREATE raw", "TS.CREATE sum LABELS t sum", "TS.CREATERULE raw sum AGGREGATION sum 10",
		"TS.MADD raw 1 1 raw 11 2 raw 21 4 raw 2 8", "TS.DEL raw 11 11", "TS.INCRBY raw 1",
		"RENAME raw {raw}2", "RENAME sum total", "TS.ADD {raw}2 3 1",
		// Level 7 reads these commands differently, and keeps the expired samples.
		"TS.CREATE short LABELS a b RETENTION 500", "TS.CREATE long LABELS t sum",
		"TS.CREATERULE short long AGGREGATION sum 9000", string(samples), "TS.ALTER short LABELS RETENTION 9",
		"TS.INCRBY n 1 LABELS TIMESTAMP 5 DUPLICATE_POLICY FIRST", "TS.MADD n 6 -nan n 6 2",
		"TS.ADD n 5 nan ON_DUPLICATE LAST",
	} {
		must(t, r.eu, strings.Fields(line)...)
	}
	catchUp(t, r.eu, r.us)
	for _, line := range []string{"DUMP {raw}2", "DUMP total", "DUMP short", "DUMP n", "TS.MRANGE - + LATEST FILTER t=sum"} {
		args := strings.Fields(line)
		if got, want := must(t, r.us, args...).Raw, must(t, r.eu, args...).Raw; string(got) != string(want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
