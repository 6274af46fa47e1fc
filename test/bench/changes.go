package main

// -changes compares Quorate's captures with etcd's watches. Both deliver keys and values, and every
// reader has its own connection.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const (
	defaultChangeTargets = "quorate-one,quorate-four,etcd-leader"
	defaultChangeWindow  = time.Second
	// changeTimeout is how much longer than planned a measurement may take before it fails.
	changeTimeout = time.Minute

	writtenPrefix   = "key:" // of all keys in the dataset
	unwrittenPrefix = "other:"
)

var changeFlags = []string{"readers", "only", "targets", "seconds", "rounds", "settle", "dir", "profile", "delay"}

// changeTarget is a target that can report the changes of keys.
type changeTarget interface {
	target
	// capture records the changes of the keys with a prefix, until drop is called.
	capture(ctx context.Context, prefix string) (drop func() error, err error)
	// readers connects n readers of future changes. Their connections are closed when ctx ends.
	readers(ctx context.Context, prefix string, n int) ([]changeReader, error)
}

// changeReader waits for changes, and returns how many have arrived.
type changeReader func() (int, error)

// changeRow is one result of a round.
type changeRow struct {
	name     string
	decimals int
	value    float64
}

// changeParts are the measurements that -only selects from.
var changeParts = map[string]func(ctx context.Context, o options, t changeTarget, round int) ([]changeRow, error){
	"latency": func(ctx context.Context, o options, t changeTarget, _ int) ([]changeRow, error) {
		return measureDelivery(ctx, o, t, 1)
	},
	"fanout": func(ctx context.Context, o options, t changeTarget, _ int) ([]changeRow, error) {
		return measureDelivery(ctx, o, t, o.readers)
	},
	"throughput": measureCaptureCost,
}

func (o *options) checkChangeFlags(fs *flag.FlagSet, given map[string]bool) error {
	switch {
	case !o.changes && given["readers"]:
		return errors.New("-readers needs -changes")
	case !o.changes:
		return nil
	case o.readers < 1:
		return fmt.Errorf("invalid -readers %d: use a positive number", o.readers)
	case o.only != "" && changeParts[o.only] == nil:
		return fmt.Errorf("invalid -only %q: with -changes, use latency, fanout or throughput", o.only)
	}
	known := strings.Split(defaultChangeTargets+",quorate-other,quorate-four-other,quorate-shards-1,quorate-shards-4", ",")
	for name := range strings.SplitSeq(fs.Lookup("targets").Value.String(), ",") {
		if given["targets"] && !slices.Contains(known, name) {
			return fmt.Errorf("-changes cannot measure target %q: use %s", name, strings.Join(known, ", "))
		}
	}
	return allowOnly(fs, "changes", changeFlags)
}

func runChanges(ctx context.Context, o options, out, progress io.Writer) (err error) {
	running, err := startAll(ctx, o.targets, progress)
	defer func() { err = errors.Join(err, stopAll(running)) }()
	if err != nil {
		return err
	}
	var roundTrips []*result
	for _, t := range running {
		roundTrip, err := t.RoundTrip()
		if err = errors.Join(err, fillAll(ctx, t, []cell{changeCell}, progress)); err != nil {
			return fmt.Errorf("%s: %w", t.Name(), err)
		}
		roundTrips = append(roundTrips, &result{Target: t.Name(), RoundTripMs: micros(roundTrip) / 1e3})
	}
	parts := slices.Sorted(maps.Keys(changeParts))
	if o.only != "" {
		parts = []string{o.only}
	}
	results := map[target][]changeRow{}
	for round := range o.settle + o.rounds {
		for _, part := range parts {
			for k := range running {
				t := running[(k+round)%len(running)]
				rows, err := changeParts[part](ctx, o, t.(changeTarget), round)
				if err != nil {
					return fmt.Errorf("%s on %s: %w", part, t.Name(), err)
				}
				if round >= o.settle {
					fmt.Fprintf(progress, "round %d  %-12s %s: %.*f\n", round-o.settle+1, t.Name(), rows[0].name, rows[0].decimals, rows[0].value)
					results[t] = append(results[t], rows...)
				}
			}
		}
	}
	if o.delay > 0 {
		printRoundTrips(out, o.delay, roundTrips)
	}
	fmt.Fprintf(out, "%d round(s) of %v; medians; in parentheses, relative to the last target\n\n", o.rounds, o.window)
	return printChanges(out, running, results, o.rounds)
}

// printChanges prints the median of each row. results has the rows of all rounds in order.
func printChanges(out io.Writer, targets []target, results map[target][]changeRow, rounds int) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, t := range targets {
		fmt.Fprintf(w, "\t%s", t.Name())
	}
	fmt.Fprintln(w, "\t")
	last := targets[len(targets)-1]
	rows := results[last][:len(results[last])/rounds]
	for i, row := range rows {
		of := func(t target) float64 {
			var all []float64
			for round := range slices.Chunk(results[t], len(rows)) {
				all = append(all, round[i].value)
			}
			return median(all)
		}
		fmt.Fprintf(w, "%s\t", row.name)
		for _, t := range targets[:len(targets)-1] {
			fmt.Fprintf(w, "%.*f (%.2f)\t", row.decimals, of(t), of(t)/of(last))
		}
		fmt.Fprintf(w, "%.*f\t\n", row.decimals, of(last))
	}
	return w.Flush()
}

// whileReading runs load while n readers follow a prefix. They call received concurrently.
func whileReading(ctx context.Context, o options, t changeTarget, prefix string, n int, received func(changes int), load func(context.Context) error) (err error) {
	drop, err := t.capture(ctx, prefix)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, drop()) }()
	reading, cancel := context.WithTimeout(ctx, changeTimeout+o.warmup+o.window)
	defer cancel()
	readers, err := t.readers(reading, prefix, n)
	if err != nil {
		return err
	}
	return inParallel(n+1, cancel, func(i int) error {
		if i == n {
			defer cancel()
			return load(reading)
		}
		for {
			changes, err := readers[i]()
			if reading.Err() != nil {
				return nil
			}
			if err != nil {
				return fmt.Errorf("read changes: %w", err)
			}
			received(changes)
		}
	})
}
