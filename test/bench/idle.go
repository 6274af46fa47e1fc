package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
)

// -idle measures what servers cost that have nothing to do, each kind by itself. Figures are those of one node: the mean, and the one
// with the most.

// idleCalm is how long nodes are left alone before they count as idle: after a start and a write they look around.
const idleCalm = 15 * time.Second

// idleCost is what one node costs.
type idleCost struct {
	CPU      float64 `json:"cpu"`      // cores
	Wakeups  float64 `json:"wakeups"`  // a second
	Resident int64   `json:"resident"` // bytes
}

func runIdle(ctx context.Context, o options, f facts, out, progress io.Writer) error {
	kinds := []struct {
		Name  string `json:"name"`
		kind  harness.Kind
		nodes int
		Mean  idleCost `json:"mean"`
		Most  idleCost `json:"most"`
	}{
		{Name: "redis-server", kind: harness.Redis{}, nodes: 1},
		{Name: "Quorate alone", kind: harness.Quorate{}, nodes: 1},
		{Name: "one of three plain nodes", kind: harness.Quorate{Plain: true}, nodes: 3},
		{Name: "one of six in cluster mode", kind: harness.Quorate{Cluster: true}, nodes: 6},
	}
	for i := range kinds {
		k := &kinds[i]
		fmt.Fprintln(progress, k.Name)
		nodes, err := idleNodes(ctx, o, k.kind, k.nodes)
		if err != nil {
			return fmt.Errorf("%s: %w", k.Name, err)
		}
		for _, n := range nodes {
			k.Mean.CPU += n.CPU / float64(len(nodes))
			k.Mean.Wakeups += n.Wakeups / float64(len(nodes))
			k.Mean.Resident += n.Resident / int64(len(nodes))
			k.Most = idleCost{max(k.Most.CPU, n.CPU), max(k.Most.Wakeups, n.Wakeups), max(k.Most.Resident, n.Resident)}
		}
	}
	if o.json {
		return printJSON(out, map[string]any{"facts": f, "idle": kinds})
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "mean (most)\tCPU %\twake-ups/s\tMB\t")
	for _, k := range kinds {
		fmt.Fprintf(w, "%s\t%.2f (%.2f)\t%.0f (%.0f)\t%.1f (%.1f)\t\n", k.Name, 100*k.Mean.CPU, 100*k.Most.CPU, k.Mean.Wakeups, k.Most.Wakeups,
			float64(k.Mean.Resident)/(1<<20), float64(k.Most.Resident)/(1<<20))
	}
	return w.Flush()
}

// idleNodes starts servers of a kind, leaves them alone and returns what each costs.
func idleNodes(ctx context.Context, o options, kind harness.Kind, n int) (all []idleCost, err error) {
	own := harness.Options{Kind: kind, Nodes: n, Dir: o.dir}
	if _, ok := kind.(harness.Quorate); ok {
		own.Args = harness.Patient
	}
	c, err := harness.Start(ctx, own)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	retry.Sleep(ctx, idleCalm)
	look := func(pid int) (of idleCost, err error) {
		cpu, err0 := harness.CPUTime([]int{pid})
		woken, err1 := harness.Wakeups([]int{pid})
		size, err2 := harness.ResidentBytes([]int{pid})
		return idleCost{cpu.Seconds(), float64(woken), size}, errors.Join(err0, err1, err2)
	}
	began, pids := time.Now(), c.Pids()
	for _, pid := range pids {
		of, err := look(pid)
		if err != nil {
			return nil, err
		}
		all = append(all, of)
	}
	retry.Sleep(ctx, o.window)
	for i, pid := range pids {
		of, err := look(pid)
		if err != nil {
			return nil, err
		}
		passed := time.Since(began).Seconds()
		all[i] = idleCost{(of.CPU - all[i].CPU) / passed, (of.Wakeups - all[i].Wakeups) / passed, of.Resident}
	}
	return all, ctx.Err()
}
