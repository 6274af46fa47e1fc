package main

import (
	"fmt"
	"math"
	"time"
)

// drawTimelines returns an SVG image of latency and memory over time. Each phase gets the same width,
// and begins at the same place for all targets.
func drawTimelines(runs []*scaleRun) string {
	var p plot
	var peak int64
	longest := time.Millisecond
	for _, r := range runs {
		p.targets = append(p.targets, r.name+" ×"+fmt.Sprint(r.cluster.Len()))
		for _, phase := range r.phases {
			peak, longest = max(peak, phase.peak), max(longest, phase.latencies.longest)
		}
	}
	top := p.drawLegend()
	p.drawTimeline(runs, top, "Longest latency in each second, ms", logTicks(1, micros(longest)/1e3), math.Log,
		func(t timelinePoint) float64 { return max(micros(t.longest)/1e3, 1) })
	p.drawTimeline(runs, top+panelHeight, "Resident memory, MiB", linearTicks(float64(peak>>20+1)),
		func(v float64) float64 { return v }, func(t timelinePoint) float64 { return float64(t.resident >> 20) })
	return p.image("Latency and memory over time", top+2*panelHeight)
}

func (p *plot) drawTimeline(runs []*scaleRun, top int, title string, ticks []float64, scale func(float64) float64, value func(timelinePoint) float64) {
	const width, height = plotWidth - marginLeft - marginRight, panelHeight - marginTop - marginBottom
	y := func(v float64) float64 { return height * (1 - scale(v)/scale(ticks[len(ticks)-1])) }
	p.printf(`<g transform="translate(%d %d)">`, marginLeft, top+marginTop)
	p.printf(`<text x="%d" y="-12" font-size="16" font-weight="bold">%s</text>`, width/2, title)
	grid, each := "", width/float64(len(runs[0].phases))
	for _, tick := range ticks {
		grid += fmt.Sprintf("M0 %.1fh%d", y(tick), width)
		p.printf(`<text x="-8" y="%.1f" text-anchor="end">%s</text>`, y(tick)+5, tickLabel(tick))
	}
	for i, phase := range runs[0].phases {
		left, took := float64(i)*each, time.Duration(0)
		for _, r := range runs {
			took = max(took, r.phases[i].took)
		}
		grid += fmt.Sprintf("M%.1f 0v%d", left, height)
		p.printf(`<text x="%.1f" y="%d">%s</text>`, left+each/2, height+20, phase.name)
		p.printf(`<text x="%.1f" y="%d">%.0f s</text>`, left+each/2, height+38, took.Seconds())
		for k, r := range runs {
			points := ""
			for _, t := range r.phases[i].timeline {
				points += fmt.Sprintf("%.1f,%.1f ", left+each*float64(t.at)/float64(took), y(value(t)))
			}
			p.printf(`<polyline points="%s" fill="none" stroke="%s"/>`, points, lineStyles[k%len(lineStyles)].color)
		}
	}
	p.printf(`<path d="%s" stroke="%s" stroke-opacity="0.25"/></g>`, grid, textColor)
}
