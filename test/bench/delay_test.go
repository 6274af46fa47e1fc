package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

func TestMain(m *testing.M) {
	if err := machines.Private(harness.PrepareServer); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func TestDelayAndPlotFlags(t *testing.T) {
	dir := t.TempDir()
	for args, want := range map[string]string{
		"-delay -1ms":                         "invalid -delay",
		"-delay 1ms -failover":                "combined with -failover",
		"-delay 1ms -port-base 7000":          "combined with -port-base",
		"-delay 1ms -targets valkey-aof":      "only one node",
		"-delay 1ms -targets redis-mem-tls":   "only one node",
		"-delay 1ms -targets quorate-relayed": "cannot delay target quorate-relayed",
		"-plot a.svg -memory":                 "combined with -memory",
		"-plot-from a.json":                   "needs -plot",
	} {
		_, err := parseFlags(append(strings.Fields(args), "-dir", dir), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	o, err := parseFlags(strings.Fields("-delay 1ms -cells set:50x1,set:1x1,get:9x2:4kb"), io.Discard)
	if want := "[SET 1x1 SET 50x1 GET 1x1 4KB GET 9x2 4KB]"; err != nil || fmt.Sprint(o.cells) != want {
		t.Errorf("cells %v, %v; want %s", o.cells, err, want)
	}
}

func TestDelayedRun(t *testing.T) {
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Skip("redis-server is not installed")
	}
	if err := machines.DelayPossible(); err != nil {
		t.Skip(err)
	}
	defer func(old int) { poolKeys = old }(poolKeys)
	poolKeys = 100
	args := strings.Fields("-delay 3ms -targets redis-repl -cells set:2x1:4kb -seconds 0.1 -rounds 1 -dir")
	o, err := parseFlags(append(args, t.TempDir()), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	results, err := measure(t.Context(), o, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		// On a busy machine, no operation may complete within the window.
		if m := r.Median; r.RoundTripMs < 6 || m.Failed > 0 || m.OpsPerSecond > 0 && m.P50Ms < 5.9 {
			t.Errorf("%+v", r)
		}
	}
	if one, two := results[0].Median.P50Ms, results[1]; one > 0 && two.P50Ratio != two.Median.P50Ms/one {
		t.Errorf("one client takes %v ms, and two: %+v", one, two)
	}
}
