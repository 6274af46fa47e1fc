package main

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

var leaseWorkloads = []string{"fenced", "lease-time", "attached"}

// TestLeaseRun runs the lease workloads on three shards. They share one short run to save time.
func TestLeaseRun(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts servers")
	}
	workloads["leases"] = allLeaseWorkloads
	defer delete(workloads, "leases")
	p := Plan{Seed: 8, Workload: "leases", Made: madeInitial, Nodes: 3, Shards: 3, Clients: 15, Time: 8 * time.Second, Faults: []Fault{
		{After: 3 * time.Second, For: time.Second, Events: []Event{{Kind: "pause-all"}}},
		{After: 2 * time.Second, For: time.Second, Events: []Event{{Kind: "kill"}}},
	}}
	dir := filepath.Join(t.ArtifactDir(), "run")
	r, err := execute(p, dir)
	if errors.Is(err, harness.ErrNoBinary) {
		t.Skip(err)
	}
	t.Logf("%d acknowledged, %d not executed, %d unknown; %q", r.OK, r.Failed, r.Unknown, r.Notes)
	checkRun(t, r, err, dir)
}

// allLeaseWorkloads divides the clients among the workloads, whose keys contain their names.
func allLeaseWorkloads() Workload {
	var parts []Workload
	for _, name := range leaseWorkloads {
		parts = append(parts, workloads[name]())
	}
	each := func(ops []Op, visit func(Workload, []Op)) {
		for i, name := range leaseWorkloads {
			foreign := func(o Op) bool { return o.Steps[0].Key != "" && !strings.Contains(o.Steps[0].Key, name) }
			visit(parts[i], slices.DeleteFunc(slices.Clone(ops), foreign))
		}
	}
	return Workload{
		Turn:     func(a *actor) { parts[a.client.clients[0].id%len(parts)].Turn(a) },
		Settled:  leaseExpired,
		Annotate: leaseClockEvents,
		Last: func(ops []Op) (reads [][]Step) {
			each(ops, func(w Workload, ops []Op) { reads = append(reads, w.Last(ops)...) })
			return reads
		},
		Check: func(ops []Op) (err error) {
			each(ops, func(w Workload, ops []Op) { err = errors.Join(err, w.Check(ops)) })
			return err
		},
		Coverage: func(ops []Op) (string, bool) {
			summaries, all := []string{}, true
			each(ops, func(w Workload, ops []Op) {
				summary, enough := w.Coverage(ops)
				summaries, all = append(summaries, summary), all && enough
			})
			return strings.Join(summaries, " | "), all
		},
	}
}
