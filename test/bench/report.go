package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// subjectOf returns the target whose ratios to all others are printed.
func subjectOf(results []*result) string {
	for _, r := range results {
		if same, other := strings.CutSuffix(r.Target, "-other"); other && same != "quorate" {
			return same
		}
	}
	for _, name := range []string{"quorate", "quorate-one", "quorate-relayed", "quorate-forwarded"} {
		if slices.ContainsFunc(results, func(r *result) bool { return r.Target == name }) {
			return name
		}
	}
	for _, r := range results {
		if strings.HasPrefix(r.Target, "quorate") {
			return r.Target
		}
	}
	return "quorate"
}

// report is the output of -json.
type report struct {
	Facts   facts     `json:"facts"`
	DelayMs float64   `json:"delay_ms,omitempty"` // one way
	Results []*result `json:"results"`
}

// result is one cell on one target: all rounds and their medians.
type result struct {
	Cell   string   `json:"cell"`
	Target string   `json:"target"`
	Rounds []sample `json:"rounds"` // empty: the target cannot run the cell
	Median sample   `json:"median"`
	// P50Ratio is the median latency divided by that of the target's baseline cell, or zero if
	// that cell was not measured.
	P50Ratio float64 `json:"p50_ratio_to_one_client,omitempty"`
	// RoundTripMs is the measured round trip between the target's idle nodes, with -delay.
	RoundTripMs float64 `json:"round_trip_ms,omitempty"`
}

// summarise sets Median: each figure's own median, and all failures.
func (r *result) summarise() {
	pick := func(get func(sample) float64) float64 {
		var all []float64
		for _, s := range r.Rounds {
			all = append(all, get(s))
		}
		return median(all)
	}
	r.Median = sample{
		OpsPerSecond:  pick(func(s sample) float64 { return s.OpsPerSecond }),
		P50Ms:         pick(func(s sample) float64 { return s.P50Ms }),
		P99Ms:         pick(func(s sample) float64 { return s.P99Ms }),
		CPUPerMillion: pick(func(s sample) float64 { return s.CPUPerMillion }),
		ClientCPU:     pick(func(s sample) float64 { return s.ClientCPU }),
	}
	for _, s := range r.Rounds {
		r.Median.Failed += s.Failed
		if r.Median.Failure == "" {
			r.Median.Failure = s.Failure
		}
	}
}

func median(all []float64) float64 {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	mid := len(all) / 2
	if len(all)%2 == 1 {
		return all[mid]
	}
	return (all[mid-1] + all[mid]) / 2
}

// printTables prints one table per cell. The last columns relate the subject to the
// peer of the line: throughput (more is better), processor time (less is
// better), and the project's goal for the throughput ratio if there is one.
func printTables(out io.Writer, o options, results []*result) {
	if o.delay > 0 {
		printRoundTrips(out, o.delay, results)
	}
	fmt.Fprintf(out, "%d round(s) of %v after %v of warm-up; medians; latency per batch; failed: sum of all rounds\n\n",
		o.rounds, o.window, o.warmup)
	subject := subjectOf(results)
	for _, c := range o.cells {
		var lines []*result
		var own *sample
		for _, r := range results {
			if r.Cell != c.String() || len(r.Rounds) == 0 {
				continue
			}
			lines = append(lines, r)
			if r.Target == subject {
				own = &r.Median
			}
		}
		w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
		fmt.Fprintf(w, "%s\tops/s\tp50 ms\tp50/1x1\tp99 ms\tcpu s/M\tclient cores\tfailed\t%s/peer\tcpu ratio\tgoal\t\n", c, subject)
		for _, r := range lines {
			m, relative := r.Median, "-"
			if r.P50Ratio > 0 {
				relative = fmt.Sprintf("%.2f", r.P50Ratio)
			}
			fmt.Fprintf(w, "%s\t%.0f\t%.3f\t%s\t%.3f\t%.2f\t%.2f\t%d\t", r.Target, m.OpsPerSecond, m.P50Ms, relative, m.P99Ms,
				m.CPUPerMillion, m.ClientCPU, m.Failed)
			if own == nil || r.Target == subject {
				fmt.Fprint(w, "\t\t\t\n")
				continue
			}
			ratio, goal := own.OpsPerSecond/m.OpsPerSecond, ""
			if o.delay == 0 {
				goal = goalText(r.Cell, r.Target, ratio)
			}
			fmt.Fprintf(w, "%.2f\t%.2f\t%s\t\n", ratio, own.CPUPerMillion/m.CPUPerMillion, goal)
		}
		w.Flush()
		for _, r := range lines {
			if r.Median.Failed > 0 {
				fmt.Fprintf(out, "  %s failed first with: %s\n", r.Target, r.Median.Failure)
			}
		}
		fmt.Fprintln(out)
	}
}

func goalText(cell, peer string, ratio float64) string {
	goal, ok := goals[cell][peer]
	switch {
	case !ok:
		return ""
	case ratio >= goal:
		return fmt.Sprintf(">= %.1f met", goal)
	}
	return fmt.Sprintf(">= %.1f MISSED", goal)
}
