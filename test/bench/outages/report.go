//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// result is the outcome of a trial.
type result struct {
	time time.Duration
	over bool // Writes did not recover, so time is a lower bound.
}

// String formats the result in seconds.
func (r result) String() string {
	if r.over {
		return fmt.Sprintf("over %g s", r.time.Seconds())
	}
	return fmt.Sprintf("%.2f s", r.time.Seconds())
}

// ratio formats r divided by base, as a bound if one of them is a bound.
func ratio(r, base result) string {
	prefix := ""
	switch {
	case r.over && base.over, base.time == 0:
		return "-"
	case r.over:
		prefix = "over "
	case base.over:
		prefix = "under "
	}
	return fmt.Sprintf("%s%.2f", prefix, r.time.Seconds()/base.time.Seconds())
}

// summarize returns the upper median of some trials, and a text that includes their range.
func summarize(trials []result) (result, string) {
	switch len(trials) {
	case 0:
		return result{}, "failed"
	case 1:
		return trials[0], trials[0].String()
	}
	s := slices.SortedFunc(slices.Values(trials), func(a, b result) int { return cmp.Compare(a.time, b.time) })
	median := s[len(s)/2]
	return median, fmt.Sprintf("%v (%v to %v)", median, s[0], s[len(s)-1])
}

// cell identifies a row and a column of the table.
type cell struct{ fault, system string }

// results holds the outcomes of all trials.
type results map[cell][]result

// print writes the table.
func (all results) print(out io.Writer, o options) error {
	header := "fault"
	for _, s := range o.systems {
		header += "\t" + s.name
		if s.name != baseline {
			header += "\tratio to " + baseline
		}
	}
	lines := []string{"\nTime until writes succeed at normal latency: median (range)", header}
	for _, f := range o.faults {
		base, _ := summarize(all[cell{f.name, baseline}])
		row := []string{f.title}
		for _, s := range o.systems {
			trials := all[cell{f.name, s.name}]
			median, text := summarize(trials)
			switch {
			case s.name == baseline:
				row = append(row, text)
			case len(trials) == 0:
				row = append(row, text, "-")
			default:
				row = append(row, text, ratio(median, base))
			}
		}
		lines = append(lines, strings.Join(row, "\t"))
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if _, err := fmt.Fprintln(w, strings.Join(lines, "\n")); err != nil {
		return err
	}
	return w.Flush()
}
