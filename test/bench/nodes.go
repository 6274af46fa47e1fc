package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -nodes measures how the cost of a node grows with their number: clusters with a shard for each node form, rest, lose a node, and rest again. More than
// mostNodes don't fit on a machine. Then a few are real, and the others are puppets (puppets.go).

const (
	mostNodes = 150
	realNodes = 6 // among puppets: the five that vote on the slot map, and a usual one
)

// nodeCost is what a node takes.
type nodeCost struct {
	cpu, bytes float64 // cores, and bytes a second that it writes, to sockets nearly all
	resident   int64
}

// sizeFigures are those of a cluster.
type sizeFigures struct {
	formed     time.Duration
	idle, dead []nodeCost // sorted by processor time
	failovers  []time.Duration
}

func runNodes(ctx context.Context, o options, out, progress io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "nodes\tformed, s\tidle: CPU % median (most)\tKB/s\tMB\tone dead: CPU %\tKB/s\tfailovers, ms\t")
	for _, n := range o.nodeCounts {
		fmt.Fprintf(progress, "%d nodes\n", n)
		f, err := measureNodes(ctx, o, n, progress)
		if err != nil {
			return errors.Join(fmt.Errorf("%d nodes: %w", n, err), w.Flush())
		}
		cpu := func(c nodeCost) float64 { return 100 * c.cpu }
		kb := func(c nodeCost) float64 { return c.bytes / 1e3 }
		fmt.Fprintf(w, "%d\t%.1f\t%s\t%s\t%s\t%s\t%s\t", n, f.formed.Seconds(), usualAndMost(f.idle, "%.2f", cpu), usualAndMost(f.idle, "%.1f", kb),
			usualAndMost(f.idle, "%.0f", func(c nodeCost) float64 { return float64(c.resident) / 1e6 }), usualAndMost(f.dead, "%.2f", cpu), usualAndMost(f.dead, "%.1f", kb))
		for _, took := range f.failovers {
			fmt.Fprint(w, " ", took.Milliseconds())
		}
		fmt.Fprintln(w, "\t")
	}
	return w.Flush()
}

func usualAndMost(all []nodeCost, format string, of func(nodeCost) float64) string {
	var values []float64
	for _, c := range all {
		values = append(values, of(c))
	}
	return fmt.Sprintf(format+" ("+format+")", median(values), slices.Max(values))
}

// completeCluster is a cluster that is ready when every shard has all its copies.
type completeCluster struct {
	harness.Quorate
	more []string // addresses of further initial nodes
}

// Args implements harness.Kind.
func (k completeCluster) Args(addrs []string, i int, dir string) []string {
	return append(k.Quorate.Args(addrs, i, dir), k.more...)
}

// Ready implements harness.Kind.
func (completeCluster) Ready(ctx context.Context, addr string) error {
	r, err := wire.Once(ctx, addr, dialTimeout, "CLUSTER", "INFO")
	if err == nil && !strings.Contains(string(r.Str), "quorate_complete:yes") {
		err = fmt.Errorf("it isn't complete: %s", r.Str)
	}
	return err
}

func measureNodes(ctx context.Context, o options, n int, progress io.Writer) (f sizeFigures, err error) {
	kind, real := completeCluster{Quorate: harness.Quorate{Cluster: true}}, n
	var others *puppets
	if n > mostNodes {
		real = realNodes
		if others, err = startPuppets(n - real); err != nil {
			return f, err
		}
		defer others.stop()
		kind.more = others.addrs
	}
	own := harness.Options{Kind: kind, Nodes: real, Dir: o.dir, Ready: 4 * time.Minute, Args: append([]string{"--save", ""}, harness.Patient...)}
	began := time.Now()
	c, err := harness.Start(ctx, own)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	f.formed = time.Since(began)
	fmt.Fprintf(progress, "formed after %v\n", f.formed.Round(time.Second))
	if f.idle, err = restingCost(ctx, c.Pids(), o.window); err != nil {
		return f, err
	}
	if others != nil {
		others.kill()
		f.dead, err = restingCost(ctx, c.Pids(), o.window)
		return f, err
	}
	for victim := 1; victim < n && len(f.failovers) < min(o.rounds, max(1, n/10)); victim += 4 { // no two of a shard
		took, err := failOver(ctx, c, victim)
		if errors.Is(err, errNoPrimary) {
			continue
		}
		if f.failovers = append(f.failovers, took); err != nil {
			return f, err
		}
		if f.dead != nil {
			retry.Sleep(ctx, idleCalm/2)
		} else if f.dead, err = restingCost(ctx, c.Pids(), o.window); err != nil {
			return f, err
		}
	}
	return f, nil
}

// restingCost leaves processes alone, and returns what each costs then.
func restingCost(ctx context.Context, pids []int, window time.Duration) ([]nodeCost, error) {
	look := func() (all []nodeCost, err error) {
		for _, pid := range pids {
			cpu, err0 := harness.RunTime(pid)
			written, err1 := harness.WrittenBytes(pid)
			size, err2 := harness.ResidentBytes([]int{pid})
			all, err = append(all, nodeCost{cpu.Seconds(), float64(written), size}), errors.Join(err, err0, err1, err2)
		}
		return all, err
	}
	retry.Sleep(ctx, idleCalm)
	before, err0 := look()
	began := time.Now()
	retry.Sleep(ctx, window)
	all, err1 := look()
	for i, passed := 0, time.Since(began).Seconds(); i < len(all); i++ {
		all[i].cpu, all[i].bytes = (all[i].cpu-before[i].cpu)/passed, (all[i].bytes-before[i].bytes)/passed
	}
	return all, errors.Join(err0, err1, ctx.Err())
}

// errNoPrimary says that a node leads no shard: another one has won the first election, and gives it back only after minutes.
var errNoPrimary = errors.New("the node is no primary")

// failOver kills a node, and returns how long it takes until a key of its shard is written again, by a client that asks the next node where.
func failOver(ctx context.Context, c *harness.Cluster, victim int) (time.Duration, error) {
	next := c.Addr((victim + 1) % c.Len())
	r, err := wire.Once(ctx, next, dialTimeout, "CLUSTER", "SLOTS")
	if err != nil {
		return 0, err
	}
	owners, err := slotOwners(r)
	if err != nil || !slices.Contains(owners[:], c.Addr(victim)) {
		return 0, cmp.Or(err, errNoPrimary)
	}
	key := ""
	for i := 0; key == "" || owners[hashSlot(key)] != c.Addr(victim); i++ {
		key = fmt.Sprint("key:", i)
	}
	began := time.Now()
	if err := c.Kill(victim); err != nil {
		return 0, err
	}
	for at := next; time.Since(began) < time.Minute && ctx.Err() == nil; retry.Sleep(ctx, 2*time.Millisecond) {
		if _, err = wire.Once(ctx, at, dialTimeout, "SET", key, "v"); err == nil {
			return time.Since(began), nil
		}
		if words := strings.Fields(err.Error()); slices.Contains(words, "MOVED") && words[len(words)-1] != c.Addr(victim) {
			at = words[len(words)-1]
		} else {
			at = next
		}
	}
	return 0, fmt.Errorf("no write after the end of %s: %w", c.Addr(victim), err)
}
