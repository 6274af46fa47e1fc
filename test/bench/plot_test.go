package main

import (
	"encoding/json"
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTicks(t *testing.T) {
	for _, c := range [][2][]float64{
		{logTicks(2.4, 31), {2, 5, 10, 20, 50}},
		{logTicks(1, 1), {1, 2}},
		{linearTicks(41_000), {0, 10_000, 20_000, 30_000, 40_000, 50_000}},
	} {
		if !slices.Equal(c[0], c[1]) {
			t.Errorf("ticks %v, want %v", c[0], c[1])
		}
	}
}

func TestPlot(t *testing.T) {
	from, to := filepath.Join(t.TempDir(), "results.json"), filepath.Join(t.TempDir(), "plot.svg")
	if writePlot(to, report{}) == nil {
		t.Error("an empty report was plotted")
	}
	text, err := json.Marshal(report{DelayMs: 1, Results: []*result{
		{Cell: "SET 50x1", Target: "a<b", Median: sample{OpsPerSecond: 1000, P50Ms: 10}},
		{Cell: "SET 1x1", Target: "a<b", Median: sample{OpsPerSecond: 500, P50Ms: 5}},
		{Cell: "GET 1x1 64KB", Target: "a<b", Median: sample{OpsPerSecond: 1, P50Ms: 1}},
		{Cell: "GET 1x1 64KB", Target: "etcd"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(from, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), []string{"-plot", to, "-plot-from", from}, io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if text, err = os.ReadFile(to); err != nil {
		t.Fatal(err)
	}
	if err := xml.Unmarshal(text, new(struct{})); err != nil {
		t.Errorf("invalid XML: %v", err)
	}
	// The SET panel is 352 by 250 pixels, and spans 0 to 1000 operations and 5 to 20 ms.
	for part, want := range map[string]int{`points="176.0,250.0 352.0,125.0 "`: 1, "<polyline": 2,
		"GET, 64KB": 1, "1 ms each way": 1, "1, 50 clients": 1, "etcd": 0, "NaN": 0} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("%q occurs %d times, want %d:\n%s", part, got, want, text)
		}
	}
}
