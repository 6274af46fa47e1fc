package main

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// TestCaptureRuns runs each capture workload briefly. They cannot share a run, because mirror
// flushes the data.
func TestCaptureRuns(t *testing.T) {
	runBriefly(t, Plan{Seed: 9, Workload: "capture", Shards: 3}, Plan{Seed: 10, Workload: "mirror", Cluster: true})
}

func TestSearchRun(t *testing.T) { runBriefly(t, Plan{Seed: 11, Workload: "search", Shards: 3}) }

// runBriefly runs each plan for a few seconds, with a slot migration and a crash.
func runBriefly(t *testing.T, plans ...Plan) {
	if testing.Short() {
		t.Skip("it starts servers")
	}
	for _, p := range plans {
		t.Run(p.Workload, func(t *testing.T) {
			p.Made, p.Nodes, p.Clients, p.Time = madeInitial, 3, 8, 3*time.Second
			p.Faults = []Fault{
				{After: time.Second, Events: []Event{{Kind: "capture-slots"}}},
				{After: time.Second, For: 300 * time.Millisecond, Events: []Event{{Kind: "kill", Node: 1}}},
			}
			dir := filepath.Join(t.ArtifactDir(), "run")
			r, err := execute(p, dir)
			// How much a short run covers depends on the speed of the machine.
			for r.Invalid && p.Time < 24*time.Second {
				t.Logf("doubling the time of %v: %v", p.Time, err)
				p.Time *= 2
				p.Faults[0].After *= 2
				dir += "-longer"
				r, err = execute(p, dir)
			}
			if errors.Is(err, harness.ErrNoBinary) {
				t.Skip(err)
			}
			t.Logf("%d acknowledged, %d not executed, %d unknown; %q", r.OK, r.Failed, r.Unknown, r.Notes)
			checkRun(t, r, err, dir)
		})
	}
}
