package main

// The same ef gives the two libraries different recalls. For each recall that hnswlib reaches, the
// report therefore interpolates Quorate's time between the two passes that enclose that recall.

import (
	"fmt"
	"io"
	"slices"

	"github.com/quorate/quorate/internal/vector"
)

type report struct {
	out io.Writer
	settings
	exact [][]vector.Hit
}

func (r report) printRates(name string, res result) {
	row := func(label string, count int, t timing) {
		fmt.Fprintf(r.out, "%-32s %10.0f %10.0f\n", label, float64(count)/t.Wall, float64(count)/t.CPU)
	}
	r.printHeader(name + ", per second")
	row("inserts", r.N, res.Insert)
	for i, p := range res.Passes {
		row(fmt.Sprintf("queries, ef %3d, recall %.4f", r.EFs[i], r.recall(p)), r.Queries, p.Time)
	}
}

func (r report) printRatios(ours, theirs result) {
	row := func(label string, our, their timing) {
		fmt.Fprintf(r.out, "%-32s %10.2f %10.2f\n", label, their.Wall/our.Wall, their.CPU/our.CPU)
	}
	r.printHeader("quorate's rate / hnswlib's")
	row("inserts", ours.Insert, theirs.Insert)
	previous := 0.0
	for _, p := range theirs.Passes {
		recall := r.recall(p)
		if recall <= previous {
			continue // hnswlib has a faster pass with this recall
		}
		previous = recall
		label := fmt.Sprintf("queries at recall %.4f", recall)
		if t, ok := r.timeAtRecall(ours.Passes, recall); ok {
			row(label, t, p.Time)
		} else {
			fmt.Fprintf(r.out, "%-32s %21s\n", label, "not reached")
		}
	}
}

func (r report) printHeader(title string) {
	fmt.Fprintf(r.out, "\n%-32s %10s %10s\n", title, "wall", "CPU")
}

// recall returns the share of the exact neighbours that a pass found.
func (r report) recall(p pass) float64 {
	found := 0
	for query, hits := range r.exact {
		for _, hit := range hits {
			if slices.Contains(p.Found[query], int(hit.ID)) {
				found++
			}
		}
	}
	return float64(found) / float64(r.Queries*r.K)
}

// timeAtRecall interpolates linearly. Time is convex in recall, so this tends to overestimate it.
func (r report) timeAtRecall(passes []pass, recall float64) (timing, bool) {
	i := slices.IndexFunc(passes, func(p pass) bool { return r.recall(p) >= recall })
	if i <= 0 {
		return passes[0].Time, i == 0
	}
	low, high := passes[i-1], passes[i]
	share := (recall - r.recall(low)) / (r.recall(high) - r.recall(low))
	between := func(a, b float64) float64 { return a + share*(b-a) }
	return timing{between(low.Time.Wall, high.Time.Wall), between(low.Time.CPU, high.Time.CPU)}, true
}
