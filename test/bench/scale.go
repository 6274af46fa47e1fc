package main

// -scale takes three nodes with many keys through the events of an ordinary day, first Quorate and
// then Valkey. They run one after the other, because each needs most of a small machine. Valkey syncs
// every write, but does not wait for its two replicas.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
)

var scaleFlags = []string{"only", "seconds", "dir", "targets", "plot", "profile"}

const (
	defaultScaleTargets = "quorate-plain,valkey-repl"
	defaultScaleWindow  = 30 * time.Second
	scaleTimeout        = 30 * time.Minute
)

// A scaleRun is the measurement of one target.
type scaleRun struct {
	*clustered
	keys     int
	window   time.Duration
	progress io.Writer

	primary   string
	latencies latencyLog
	phases    []*phaseResult
}

// A phaseResult describes one phase. Memory is that of the largest node, with its child processes.
type phaseResult struct {
	name       string
	took, cpu  time.Duration
	written    int64
	peak, last int64
	used       int64 // The primary's used_memory at the end.
	latencies  latencies
	timeline   []timelinePoint
}

type timelinePoint struct {
	at, longest time.Duration
	resident    int64
}

// servers lets -scale reach the nodes of any target.
func (c *clustered) servers() *clustered { return c }

func runScale(ctx context.Context, o options, out, progress io.Writer) error {
	phases, err := selectPhases(o.only)
	if err != nil {
		return err
	}
	var runs []*scaleRun
	for _, t := range o.targets {
		r := &scaleRun{clustered: t.(interface{ servers() *clustered }).servers(), keys: o.scaleKeys, window: o.window, progress: progress}
		if err := r.run(ctx, phases); isMissing(err) {
			fmt.Fprintf(progress, "leaving out %s: %v\n", t.Name(), err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", t.Name(), err)
		} else {
			runs = append(runs, r)
		}
	}
	if len(runs) == 0 {
		return errors.New("none of the targets is on this machine")
	}
	if err := printScale(out, runs); err != nil || o.plot == "" {
		return err
	}
	return os.WriteFile(o.plot, []byte(drawTimelines(runs)), 0o644)
}

func (r *scaleRun) run(ctx context.Context, phases []scalePhase) (err error) {
	r.options.Ready = scaleTimeout
	if !isQuorate(r.options) { // Its replicas would otherwise be disconnected during the load.
		r.options.Args = append(r.options.Args, "--client-output-buffer-limit", "replica 0 0 0")
	}
	if err := r.Start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Stop()) }()
	for _, p := range phases {
		if err := r.settle(ctx); err != nil {
			return err
		}
		r.phases = append(r.phases, &phaseResult{name: p.name})
		err := p.run(r, ctx)
		for i := range r.cluster.Len() {
			err = errors.Join(err, r.cluster.Node(i).Crashed())
		}
		if err != nil {
			return fmt.Errorf("phase %s: %w\n%s", p.name, err, r.cluster.LogTails(10))
		}
	}
	return nil
}

// record fills in the result of the current phase while work runs.
func (r *scaleRun) record(ctx context.Context, work func() error) (err error) {
	p, start, done := r.phases[len(r.phases)-1], time.Now(), make(chan error)
	cpu, written := r.consumed()
	r.latencies.take()
	go func() { done <- work() }()
	for tick, running := time.Tick(min(time.Second, r.window/4)), true; running; {
		select {
		case <-tick:
		case err = <-done:
			running = false
		}
		recent := r.latencies.take()
		p.took, p.last = time.Since(start), r.resident()
		p.peak = max(p.peak, p.last)
		p.latencies.merge(recent)
		p.timeline = append(p.timeline, timelinePoint{p.took, recent.longest, p.last})
	}
	if err != nil {
		return err
	}
	p.cpu, p.written = r.consumed()
	p.cpu, p.written = p.cpu-cpu, p.written-written
	p.used, err = r.usedMemory(ctx)
	fmt.Fprintln(r.progress, r.name, strings.ReplaceAll(p.row(), "\t", " "), p.latencies.failure)
	return err
}

// recordUnder is like record, with a load that lasts as long as work.
func (r *scaleRun) recordUnder(ctx context.Context, load scaleLoad, work func() error) error {
	return r.record(ctx, func() error {
		ctx, stop := context.WithCancel(ctx)
		done := make(chan error)
		go func() { done <- r.send(ctx, load) }()
		err := work()
		stop()
		return errors.Join(err, <-done)
	})
}

// lasting returns work that only takes time.
func lasting(ctx context.Context, d time.Duration) func() error {
	return func() error {
		retry.Sleep(ctx, d)
		return ctx.Err()
	}
}

// consumed returns the processor time and the disk writes of the running nodes.
func (r *scaleRun) consumed() (cpu time.Duration, written int64) {
	for _, pid := range r.Pids() {
		spent, _ := harness.CPUTime([]int{pid}) // A node that has died fails the phase.
		bytes, _ := harness.WrittenBytes(pid)
		cpu, written = cpu+spent, written+bytes
	}
	return cpu, written
}

func (r *scaleRun) resident() (largest int64) {
	for _, pid := range r.Pids() {
		own, _ := harness.ResidentBytes([]int{pid}) // See consumed.
		largest = max(largest, own+children(pid))
	}
	return largest
}

func (p *phaseResult) row() string {
	l := &p.latencies
	return fmt.Sprintf("%s\t%.1f\t%d\t%d\t%d\t%.1f\t%.0f\t%.0f\t%.0f\t%d\t%.0f\t%d\t", p.name, p.took.Seconds(),
		p.peak>>20, p.last>>20, p.used>>20, micros(l.quantile(0.5))/1e3, micros(l.quantile(0.99))/1e3,
		micros(l.quantile(0.999))/1e3, micros(l.longest)/1e3, l.failed, p.cpu.Seconds(), p.written>>20)
}

// printScale prints all results, with their ratios to those of the last target.
func printScale(out io.Writer, runs []*scaleRun) error {
	fmt.Fprintf(out, "\n%d keys; memory in MiB, latency in ms; CPU time omits child processes\n", runs[0].keys)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "target\tphase\tseconds\tpeak\tat end\tused_memory\tp50\tp99\tp99.9\tmax\tfailed\tCPU s\twritten\ttime ratio\tpeak ratio\tp99.9 ratio\t")
	ratio := func(a, b int64) string {
		if b == 0 {
			return "-\t"
		}
		return fmt.Sprintf("%.2f\t", float64(a)/float64(b))
	}
	for i, peer := range runs[len(runs)-1].phases {
		for _, r := range runs {
			if p := r.phases[i]; p.took > 0 {
				fmt.Fprintln(w, r.name+"\t"+p.row()+ratio(int64(p.took), int64(peer.took))+ratio(p.peak, peer.peak)+
					ratio(int64(p.latencies.quantile(0.999)), int64(peer.latencies.quantile(0.999))))
			}
		}
	}
	return w.Flush()
}
