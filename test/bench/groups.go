package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
)

// -groups measures what groups cost a node of three that all have a replica of each: while nobody asks for anything, and under
// load. All figures are those of one node, the mean of the three.

// groupCost is what a cluster with so many groups cost.
type groupCost struct {
	Groups     int     `json:"groups"`
	StartMs    float64 `json:"start_ms"`     // of new nodes, until all slots are served
	AgainMs    float64 `json:"restart_ms"`   // of all nodes after kill -9
	IdleCPU    float64 `json:"idle_cpu"`     // cores
	Goroutines int     `json:"goroutines"`   // idle
	Resident   int64   `json:"resident"`     // bytes, idle
	Load       sample  `json:"load"`         // of groupLoad
	LoadedCPU  float64 `json:"loaded_cpu"`   // cores
	LoadedSize int64   `json:"loaded_bytes"` // resident bytes after it
}

const (
	groupLoad  = "set:50x1"
	groupsCalm = idleCalm // after the start, before a node counts as idle
)

func runGroups(ctx context.Context, o options, f facts, out, progress io.Writer) error {
	var all []groupCost
	for _, n := range o.groupCounts {
		fmt.Fprintf(progress, "%d groups\n", n)
		c, err := costOf(ctx, o, n)
		if err != nil {
			return fmt.Errorf("%d groups: %w", n, err)
		}
		all = append(all, c)
	}
	if o.json {
		return printJSON(out, map[string]any{"facts": f, "groups": all})
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "groups\tstart, ms\tall again, ms\tidle: CPU %\tgoroutines\tMB\t"+groupLoad+": writes/s\tp99 ms\tCPU %\tMB\t")
	for _, c := range all {
		fmt.Fprintf(w, "%d\t%.0f\t%.0f\t%.2f\t%d\t%d\t%.0f\t%.1f\t%.0f\t%d\t\n", c.Groups, c.StartMs, c.AgainMs, 100*c.IdleCPU, c.Goroutines, c.Resident>>20,
			c.Load.OpsPerSecond, c.Load.P99Ms, 100*c.LoadedCPU, c.LoadedSize>>20)
	}
	return w.Flush()
}

func costOf(ctx context.Context, o options, groups int) (c groupCost, err error) {
	c.Groups = groups
	base, err := harness.PagesBase(3)
	if err != nil {
		return c, err
	}
	t := &quorateTarget{clustered: clustered{name: "quorate", options: harness.Options{Dir: o.dir, PortBase: base, Ready: time.Minute,
		Args: append([]string{"--quorate-initial-groups", strconv.Itoa(groups), "--save", ""}, append(harness.PagesArg, harness.Patient...)...)}}, groups: min(groups, 3)}
	began := time.Now()
	if err := t.Start(ctx); err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, t.Stop()) }()
	c.StartMs = millis(time.Since(began))
	if err := t.discover(ctx); err != nil {
		return c, err
	}
	retry.Sleep(ctx, groupsCalm)
	nodes := float64(t.cluster.Len())
	cpu := func(during func() error) (float64, error) {
		before, err0 := cpuTime(t)
		began := time.Now()
		err := during()
		after, err1 := cpuTime(t)
		return (after - before).Seconds() / time.Since(began).Seconds() / nodes, errors.Join(err, err0, err1)
	}
	resident := func() (int64, error) {
		n, err := harness.ResidentBytes(t.Pids())
		return n / int64(nodes), err
	}
	if c.IdleCPU, err = cpu(func() error { retry.Sleep(ctx, o.window); return ctx.Err() }); err != nil {
		return c, err
	}
	if c.Resident, err = resident(); err != nil {
		return c, err
	}
	if c.Goroutines, err = goroutines(ctx, t.cluster); err != nil {
		return c, err
	}
	load, err := parseCell(groupLoad)
	if err != nil {
		return c, err
	}
	if c.LoadedCPU, err = cpu(func() (err error) { c.Load, err = runCell(ctx, t, load, o.warmup, o.window); return err }); err != nil {
		return c, err
	}
	if c.LoadedSize, err = resident(); err != nil {
		return c, err
	}
	for i := range t.cluster.Len() {
		if err := t.cluster.Kill(i); err != nil {
			return c, err
		}
	}
	began = time.Now()
	for i := range t.cluster.Len() {
		if err := t.cluster.Restart(i); err != nil {
			return c, err
		}
	}
	err = t.cluster.WaitReady(ctx)
	c.AgainMs = millis(time.Since(began))
	return c, err
}

// goroutines returns how many a node has, the mean of all.
func goroutines(ctx context.Context, c *harness.Cluster) (int, error) {
	sum := 0
	for i := range c.Len() {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.PagesAddr(i)+"/debug/pprof/goroutine?debug=1", nil)
		if err != nil {
			return 0, err
		}
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		n := 0
		_, err = fmt.Fscanf(r.Body, "goroutine profile: total %d", &n)
		if r.Body.Close(); err != nil {
			return 0, fmt.Errorf("%s: %s: %w", req.URL, r.Status, err)
		}
		sum += n
	}
	return sum / c.Len(), nil
}
