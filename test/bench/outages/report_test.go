//go:build linux

package main

import (
	"strings"
	"testing"
	"time"
)

func TestTable(t *testing.T) {
	one, two, over := result{time: time.Second}, result{time: 2 * time.Second}, result{10 * time.Second, true}
	check := func(base, trials []result, want string) {
		t.Helper()
		all := results{{"f", baseline}: base, {"f", "quorate"}: trials}
		var out strings.Builder
		if err := all.print(&out, options{faults: []fault{{name: "f"}}, systems: systems[:2]}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the suffix %q", got, want)
		}
	}
	check([]result{one}, []result{over, one, two}, "1.00 s 2.00 s (1.00 s to over 10 s) 2.00")
	check([]result{two}, []result{over}, "2.00 s over 10 s over 5.00")
	check([]result{over}, []result{two}, "over 10 s 2.00 s under 0.20")
	check([]result{over}, []result{over}, "over 10 s over 10 s -")
	check([]result{one}, nil, "1.00 s failed -")
	check(nil, []result{one}, "failed 1.00 s -")
}
