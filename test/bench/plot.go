package main

// -plot draws median latency against throughput. Cells that differ only in their number of clients
// share a panel, in which each target is one line.
//
// The background is transparent, and all colors are midtones that are readable on both white and
// black. A media query would follow the system's theme, which may differ from that of the page.

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"html"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
)

const defaultPlotCells = "set:1x1,set:10x1,set:25x1,set:50x1,set:100x1,set:200x1," +
	"mixed:1x1,mixed:10x1,mixed:25x1,mixed:50x1,mixed:100x1,mixed:200x1"

// The layout, in pixels.
const (
	plotWidth, panelHeight  = 880, 340
	marginLeft, marginRight = 62, 26
	marginTop, marginBottom = 36, 54
	legendRowHeight         = 24
	characterWidth          = 8 // an upper estimate
)

const textColor = "#777f89"

// lineStyles differ in their markers as well, for readers who cannot tell the colors apart.
var lineStyles = []struct{ color, marker string }{
	{"#2f81f7", "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0"},
	{"#e0592a", "m-3.5-3.5h7v7h-7z"},
	{"#1a9e77", "m0-5l5 8.5h-10z"},
	{"#a668e0", "m0-5l5 5l-5 5l-5-5z"},
	{"#b58900", "m0 5l5-8.5h-10z"},
	{"#db5a9b", "m5 0l-8.5 5v-10z"},
}

// legendNames replace the names of the targets that readers of the README see.
var legendNames = map[string]string{
	"quorate": "Quorate, 3 shards", "quorate-one": "Quorate", "quorate-lease": "Quorate, read lease",
	"redis-repl": "Redis, WAIT 1", "redis8-repl": "Redis 8, WAIT 1", "valkey-repl": "Valkey, WAIT 1",
	"etcd-leader": "etcd, clients at the leader",
}

type panel struct {
	title string
	lines map[string]map[int]sample // by target and number of clients
}

// plot is an SVG image under construction.
type plot struct {
	panels  []panel
	targets []string
	clients []int
	body    strings.Builder
}

func (o *options) checkPlotFlags(fs *flag.FlagSet) error {
	switch {
	case o.scaleKeys > 0:
		return allowOnly(fs, "scale", scaleFlags)
	case o.plotFrom != "" && o.plot == "":
		return errors.New("-plot-from needs -plot FILE for the output")
	case o.plotFrom != "":
		return allowOnly(fs, "plot-from", []string{"plot"})
	case o.plot != "":
		return allowOnly(fs, "plot", append([]string{"port-base"}, cellFlags...))
	}
	return nil
}

// replot draws the results in a file that -json wrote.
func replot(from, to string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		return fmt.Errorf("read %s as the output of -json: %w", from, err)
	}
	return writePlot(to, r)
}

func writePlot(path string, r report) error {
	var p plot
	for _, result := range r.Results {
		if err := p.add(result); err != nil {
			return err
		}
	}
	if len(p.panels) == 0 {
		return errors.New("nothing to plot: no cell completed an operation")
	}
	return os.WriteFile(path, []byte(p.draw(r.DelayMs)), 0o644)
}

func (p *plot) add(r *result) error {
	if r == nil || r.Median.OpsPerSecond <= 0 || r.Median.P50Ms <= 0 {
		return nil
	}
	c, err := parseCell(strings.ReplaceAll(r.Cell, " ", ":"))
	if err != nil {
		return err
	}
	title := panelTitle(c)
	i := slices.IndexFunc(p.panels, func(p panel) bool { return p.title == title })
	if i < 0 {
		i, p.panels = len(p.panels), append(p.panels, panel{title, map[string]map[int]sample{}})
	}
	lines := p.panels[i].lines
	if lines[r.Target] == nil {
		lines[r.Target] = map[int]sample{}
	}
	lines[r.Target][c.clients] = r.Median
	if !slices.Contains(p.targets, r.Target) {
		p.targets = append(p.targets, r.Target)
	}
	if at, found := slices.BinarySearch(p.clients, c.clients); !found {
		p.clients = slices.Insert(p.clients, at, c.clients)
	}
	return nil
}

func panelTitle(c cell) string {
	title := strings.ToUpper(c.kind)
	if c.kind == "mixed" {
		title = fmt.Sprintf("%d%% GET, %d%% SET", mixedReadPct, 100-mixedReadPct)
	}
	if c.pipeline > 1 {
		title += fmt.Sprint(", pipeline of ", c.pipeline)
	}
	if c.size != valueBytes {
		title += ", " + formatSize(c.size)
	}
	return title
}

func (p *plot) draw(delayMs float64) string {
	top, columns := p.drawLegend(), min(len(p.panels), 2)
	if len(p.panels)%3 == 0 {
		columns = 3
	}
	width := plotWidth / columns
	for i, panel := range p.panels {
		p.printf(`<g transform="translate(%d %d)">`, i%columns*width+marginLeft, top+i/columns*panelHeight+marginTop)
		p.drawPanel(panel, float64(width-marginLeft-marginRight), panelHeight-marginTop-marginBottom)
		p.printf(`</g>`)
	}
	height := top + (len(p.panels)+columns-1)/columns*panelHeight + 30
	network := "Nodes on loopback"
	if delayMs > 0 {
		network = fmt.Sprintf("%g ms each way between nodes", delayMs)
	}
	counts := strings.ReplaceAll(strings.Trim(fmt.Sprint(p.clients), "[]"), " ", ", ")
	p.printf(`<text x="%d" y="%d">%s. Points: %s clients. Lower and further right is better.</text>`,
		plotWidth/2, height-12, network, counts)
	return p.image("Median latency against throughput", height)
}

// image returns the complete SVG file.
func (p *plot) image(title string, height int) string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"
 font-family="Helvetica, Arial, sans-serif" font-size="14" text-anchor="middle" fill="%s">
<title>%s</title>
%s</svg>
`, plotWidth, height, textColor, title, p.body.String())
}

// drawLegend returns the height of the legend.
func (p *plot) drawLegend() int {
	x, y := marginLeft, legendRowHeight/2+4
	for i, target := range p.targets {
		name, style := cmp.Or(legendNames[target], target), lineStyles[i%len(lineStyles)]
		width := 50 + characterWidth*len(name)
		if x+width > plotWidth {
			x, y = marginLeft, y+legendRowHeight
		}
		p.printf(`<path d="M%d %dh24" stroke="%s" stroke-width="2"/>`, x, y, style.color)
		p.printf(`<path d="M%d %d%s" fill="%s"/>`, x+12, y, style.marker, style.color)
		p.printf(`<text x="%d" y="%d" text-anchor="start" font-weight="bold" fill="%s">%s</text>`,
			x+30, y+5, style.color, html.EscapeString(name))
		x += width
	}
	return y + legendRowHeight/2
}

func (p *plot) drawPanel(panel panel, width, height float64) {
	var rates, latencies []float64
	for _, line := range panel.lines {
		for _, s := range line {
			rates, latencies = append(rates, s.OpsPerSecond), append(latencies, s.P50Ms)
		}
	}
	xs, ys := linearTicks(slices.Max(rates)), logTicks(slices.Min(latencies), slices.Max(latencies))
	x := func(rate float64) float64 { return width * rate / xs[len(xs)-1] }
	y := func(ms float64) float64 { return height * (1 - math.Log(ms/ys[0])/math.Log(ys[len(ys)-1]/ys[0])) }

	p.printf(`<text x="%.1f" y="-12" font-size="16" font-weight="bold">%s</text>`, width/2, panel.title)
	p.printf(`<text x="%.1f" y="%.1f">Operations per second</text>`, width/2, height+42)
	p.printf(`<text transform="translate(-44 %.1f) rotate(-90)">Median latency in ms (log scale)</text>`, height/2)
	grid := ""
	for _, rate := range xs {
		grid += fmt.Sprintf("M%.1f 0v%.1f", x(rate), height)
		p.printf(`<text x="%.1f" y="%.1f">%s</text>`, x(rate), height+20, tickLabel(rate))
	}
	for _, ms := range ys {
		grid += fmt.Sprintf("M0 %.1fh%.1f", y(ms), width)
		p.printf(`<text x="-8" y="%.1f" text-anchor="end">%s</text>`, y(ms)+5, tickLabel(ms))
	}
	p.printf(`<path d="%s" stroke="%s" stroke-opacity="0.25"/>`, grid, textColor)

	for i, target := range slices.Backward(p.targets) { // the first target is drawn on top
		line, style := panel.lines[target], lineStyles[i%len(lineStyles)]
		if line == nil {
			continue
		}
		points, markers := "", ""
		for _, clients := range slices.Sorted(maps.Keys(line)) {
			at := fmt.Sprintf("%.1f,%.1f ", x(line[clients].OpsPerSecond), y(line[clients].P50Ms))
			points, markers = points+at, markers+"M"+at+style.marker
		}
		p.printf(`<polyline points="%s" fill="none" stroke="%s" stroke-width="2" stroke-linejoin="round"/>`, points, style.color)
		p.printf(`<path d="%s" fill="%s"/>`, markers, style.color)
	}
}

func (p *plot) printf(format string, args ...any) { fmt.Fprintf(&p.body, format+"\n", args...) }

// logTicks returns the shortest part of the series 1, 2, 5, 10 and so on that starts at or below
// low and ends above high. Both must be positive.
func logTicks(low, high float64) (ticks []float64) {
	for exponent := int(math.Floor(math.Log10(low))) - 1; ; exponent++ {
		for _, factor := range []float64{1, 2, 5} {
			tick := factor * math.Pow10(exponent)
			if tick <= low {
				ticks = ticks[:0]
			}
			if ticks = append(ticks, tick); tick > high {
				return ticks
			}
		}
	}
}

// linearTicks returns up to six equal, round steps from zero to at least high.
func linearTicks(high float64) []float64 {
	step, ticks := logTicks(high/6, high/6)[1], []float64{0}
	for ticks[len(ticks)-1] < high {
		ticks = append(ticks, step*float64(len(ticks)))
	}
	return ticks
}

func tickLabel(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.4gM", v/1e6)
	case v >= 1e3:
		return fmt.Sprintf("%.4gk", v/1e3)
	}
	return fmt.Sprintf("%.4g", v)
}
