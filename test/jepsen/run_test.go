package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

func TestMain(m *testing.M) {
	if err := machines.Private(harness.Prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// checkRun fails the test if a run failed. A run may be retried only if its cluster did not form,
// or if it found nothing and covered too little.
func checkRun(t *testing.T, r Result, err error, dir string) {
	t.Helper()
	if r.Invalid || r.unformed {
		flaky.Must(t, err)
	}
	if err != nil {
		t.Fatalf("%v\nplan, history and logs are in %s; -artifacts keeps them", err, dir)
	}
}

// TestRuns is a selection of what make jepsen runs: both modes, clusters made in all ways, and faults that end processes, stop them,
// cut links and change the members.
func TestRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes two minutes")
	}
	for _, c := range []struct {
		plan         Plan
		faults, cuts []string // cuts are left out where links can't be harmed
	}{
		{Plan{Seed: 1, Workload: "register", Cluster: true, Made: madeRedisCLI}, []string{"kill", "pause"}, []string{"cut", "deaf", "rivals"}},
		{Plan{Seed: 2, Workload: "append", Made: madeReplicaOf}, []string{"kill", "pause", "lead"}, []string{"half", "parts"}},
		{Plan{Seed: 3, Workload: "queue", Cluster: true, Made: madeNames}, []string{"kill", "slots", "restart"}, []string{"ring"}},
		{Plan{Seed: 4, Workload: "stream", Cluster: true, Made: madeInitial}, []string{"member"}, nil},
		{Plan{Seed: 5, Workload: "bank", Made: madeInitial, Shards: 3}, []string{"moving", "kill", "pause"}, []string{"half"}},
		{Plan{Seed: 6, Workload: "places", Made: madeInitial, Regions: 2}, []string{"kill", "home", "restored"}, []string{"promote"}},
		{Plan{Seed: 7, Workload: "shared", Made: madeInitial, Regions: 2, Active: activeShared}, []string{"kill", "shards"}, []string{"apart"}},
	} {
		t.Run(c.plan.Workload, func(t *testing.T) {
			c.plan.Nodes, c.plan.Clients, c.plan.Time = 3, 6, 20*time.Second
			if canHarmLinks() {
				c.faults = append(c.faults, c.cuts...)
			} else if c.plan.Made == madeNames {
				c.plan.Made = madeInitial
			}
			c.plan.draw(c.faults)
			dir := filepath.Join(t.ArtifactDir(), "run")
			r, err := execute(c.plan, dir)
			if errors.Is(err, harness.ErrNoBinary) {
				t.Skip(err)
			}
			t.Logf("%v: %d acknowledged, %d not executed, %d unknown; %q", &c.plan, r.OK, r.Failed, r.Unknown, r.Notes)
			checkRun(t, r, err, dir)
		})
	}
}

// TestStaleReadsFound: replicas answer clients that say READONLY with what they have, and the check of the history notices.
func TestStaleReadsFound(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts servers")
	}
	if !canHarmLinks() {
		t.Skip("without a cut no replica is behind for long")
	}
	p := Plan{Seed: 4, Workload: "register", Cluster: true, Nodes: 3, Clients: 6, Time: 5 * time.Second, Stale: true,
		Faults: []Fault{{After: time.Second, For: 2 * time.Second, Events: []Event{{Kind: "deaf", Node: 1}}}}}
	r, err := execute(p, filepath.Join(t.ArtifactDir(), "run"))
	if errors.Is(err, harness.ErrNoBinary) {
		t.Skip(err)
	}
	if r.Invalid || r.unformed {
		flaky.Must(t, err)
	}
	if err == nil || !strings.Contains(err.Error(), "no order of its") {
		t.Errorf("old data was read, and the run ends with: %v", err)
	}
}

// TestInvalidRunIsChecked checks that a run with too little traffic still makes its final reads.
func TestInvalidRunIsChecked(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts servers")
	}
	p := Plan{Seed: 4, Workload: "register", Cluster: true, Nodes: 3, Clients: 1, Time: time.Minute,
		Pause: time.Second, Faults: []Fault{{After: time.Second}}}
	dir := filepath.Join(t.ArtifactDir(), "run")
	r, err := execute(p, dir)
	if errors.Is(err, harness.ErrNoBinary) {
		t.Skip(err)
	}
	if !r.Invalid {
		checkRun(t, r, err, dir)
		t.Fatal("the run counts as valid")
	}
	ops, err := readHistory(filepath.Join(dir, "history.jsonl"))
	if err != nil || !slices.ContainsFunc(ops, func(o Op) bool { return o.Client < -1 }) {
		t.Errorf("none of %d operations is a final read: %v", len(ops), err)
	}
}

// TestLostDiskAlone: a disk is lost at the same time as something else only where the node's file names others.
func TestLostDiskAlone(t *testing.T) {
	for seed := range uint64(200) {
		p := Plan{Seed: seed, Nodes: 5, Time: time.Minute, Made: madeRedisCLI}
		p.draw([]string{"empty", "wipe", "kill-all", "half"})
		for _, f := range p.Faults {
			if len(f.Events) == 2 && (losesDisk(f.Events[0]) || losesDisk(f.Events[1])) {
				t.Fatalf("seed %d: %s", seed, f.Name())
			}
		}
	}
}

// TestPlan: a seed always gives the same plan.
func TestPlan(t *testing.T) {
	draw := func(seed uint64) string {
		p := Plan{Seed: seed, Nodes: 5, Time: time.Minute}
		p.draw(faultNames(allowed{cluster: true, shards: true, links: true, build: true, released: true}))
		return fmt.Sprint(p.Faults)
	}
	if first, again := draw(7), draw(7); first != again || first == draw(8) {
		t.Error("the plan doesn't follow from the seed")
	}
}

// TestPlanKeepsMajorityOfDisks checks that a plan never erases two of a shard's three replicas.
func TestPlanKeepsMajorityOfDisks(t *testing.T) {
	for _, p := range []Plan{{Nodes: 3}, {Nodes: 5, Shards: 3}, {Nodes: 5, Cluster: true}} {
		if p.survives(Event{Kind: "empty", Node: 1}, Event{Kind: "wipe", Node: 2}) {
			t.Errorf("%v may lose two disks at once", &p)
		}
	}
}
