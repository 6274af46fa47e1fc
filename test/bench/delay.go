package main

// With -delay, each node runs in its own network namespace, and package machines delays the packets
// between them. A client connects from the namespace of its node, over the loopback interface.

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

// cellFlags are the flags of the default mode, which measures cells on targets.
var cellFlags = []string{"cells", "targets", "seconds", "rounds", "settle", "dir", "json", "profile", "delay", "plot"}

// allowOnly returns an error if the command line has a flag that would ignore the flag name.
func allowOnly(fs *flag.FlagSet, name string, allowed []string) (err error) {
	fs.Visit(func(f *flag.Flag) {
		if f.Name != name && !slices.Contains(allowed, f.Name) {
			err = fmt.Errorf("-%s cannot be combined with -%s: remove one of them", name, f.Name)
		}
	})
	return err
}

// applyDelay configures the targets for o.delay, and adds the baseline of every cell.
func (o *options) applyDelay(fs *flag.FlagSet) error {
	if o.delay == 0 {
		return nil
	}
	if o.delay < 0 || o.delay > machines.MaxDelay {
		return fmt.Errorf("invalid -delay %v: use a duration between 0 and %v", o.delay, machines.MaxDelay)
	}
	if err := allowOnly(fs, "delay", cellFlags); err != nil && !o.leases && !o.changes {
		return err
	}
	for _, t := range o.targets {
		if err := t.SetDelay(o.delay); err != nil {
			return fmt.Errorf("cannot delay target %s: %w; remove it from -targets", t.Name(), err)
		}
	}
	var cells []cell
	for _, c := range o.cells {
		for _, c := range []cell{c.baseline(), c} {
			if !slices.Contains(cells, c) {
				cells = append(cells, c)
			}
		}
	}
	o.cells = cells
	return nil
}

// isolate restarts the program in private namespaces, which the kernel removes however it exits.
func isolate(targets []target) error {
	return machines.Private(func() ([]string, error) {
		if slices.ContainsFunc(targets, func(t target) bool { return strings.HasPrefix(t.Name(), "quorate") }) {
			return harness.PrepareServer()
		}
		return nil, nil
	})
}

// printRoundTrips prints the measured round trip of each target.
func printRoundTrips(out io.Writer, delay time.Duration, results []*result) {
	var parts []string
	for _, r := range results {
		if r.Cell == results[0].Cell {
			parts = append(parts, fmt.Sprintf("%s %.3f ms", r.Target, r.RoundTripMs))
		}
	}
	fmt.Fprintf(out, "delay between nodes: %v each way; measured round trip when idle: %s\n", delay, strings.Join(parts, ", "))
}
