package e2e

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"
)

// tick is the resolution of a Chart.
const tick = 100 * time.Millisecond

// Chart records throughput and latency over time. It is safe for concurrent use until End.
type Chart struct {
	mu    sync.Mutex
	start time.Time
	ticks []TickCount
	Steps []Step
	ended bool
}

// TickCount summarizes the commands that finished in one tick.
type TickCount struct {
	Succeeded, Failed int
	slowest           time.Duration
}

// Step is a named phase of a test, with the results of its commands.
type Step struct {
	Name     string
	from, to time.Duration
	TickCount
	Errors []error
}

// Begin starts the chart's clock.
func (c *Chart) Begin() { c.start = time.Now() }

// BeginStep begins the next step.
func (c *Chart) BeginStep(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Since(c.start)
	if n := len(c.Steps); n > 0 {
		c.Steps[n-1].to = now
	}
	c.Steps = append(c.Steps, Step{Name: name, from: now, to: now})
}

// End ends the last step. Later calls of Add are ignored.
func (c *Chart) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.Steps[len(c.Steps)-1].to = time.Since(c.start)
}

// Add records a command that has just finished.
func (c *Chart) Add(began time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended || len(c.Steps) == 0 {
		return
	}
	at := int(time.Since(c.start) / tick)
	for len(c.ticks) <= at {
		c.ticks = append(c.ticks, TickCount{})
	}
	step := &c.Steps[len(c.Steps)-1]
	for _, t := range []*TickCount{&c.ticks[at], &step.TickCount} {
		t.slowest = max(t.slowest, time.Since(began))
		if err == nil {
			t.Succeeded++
		} else {
			t.Failed++
		}
	}
	if err != nil {
		step.Errors = append(step.Errors, err)
	}
}

// String returns a table of the steps and their errors.
func (c *Chart) String() string {
	var b strings.Builder
	for _, s := range c.Steps {
		fmt.Fprintf(&b, "%6.1f s %-36s %6d succeeded %3d failed, slowest %v\n", (s.to - s.from).Seconds(), s.Name, s.Succeeded, s.Failed, s.slowest.Round(time.Millisecond))
		texts := map[string]int{}
		for _, err := range s.Errors {
			texts[err.Error()]++
		}
		for text, times := range texts {
			fmt.Fprintf(&b, "         %d times %s\n", times, text)
		}
	}
	return b.String()
}

// Dimensions of the chart, in SVG units.
const (
	pictureWidth = 1200
	plotLeft     = 70
	plotWidth    = pictureWidth - plotLeft - 20
	plotHeight   = 190
	countTop     = 60
	slowTop      = countTop + plotHeight + 60
	legendTop    = slowTop + plotHeight + 60
	legendLine   = 26
)

// SVG draws the chart. The upper plot shows the commands per tick, and the lower one the highest
// latency on a logarithmic scale. Steps appear as numbered bands.
func (c *Chart) SVG() string {
	length := c.Steps[len(c.Steps)-1].to
	x := func(at time.Duration) float64 { return plotLeft + plotWidth*at.Seconds()/length.Seconds() }
	most := 1
	for _, t := range c.ticks {
		most = max(most, t.Succeeded, t.Failed)
	}
	unit := int(math.Pow(10, math.Floor(math.Log10(float64(most)))))
	if most/unit < 3 {
		unit = max(1, unit/2)
	}
	most = (most/unit + 1) * unit
	count := func(n int) float64 { return countTop + plotHeight*(1-float64(n)/float64(most)) }
	slow := func(d time.Duration) float64 { // 1 ms to 10 s
		return slowTop + plotHeight*(1-min(1, max(0, math.Log10(d.Seconds()*1000)/4)))
	}

	var b strings.Builder
	height := legendTop + (len(c.Steps)+1)/2*legendLine + 10
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="16">
<style>
.back{fill:#fff} text{fill:#222} .band{fill:#eef1f5} .grid{stroke:#ccd2da} .good{fill:none;stroke:#1769aa;stroke-width:1.5} .slow{fill:none;stroke:#a05a00;stroke-width:1.5} .bad{stroke:#d01c1c;stroke-width:3}
@media (prefers-color-scheme:dark){.back{fill:#0d1117} text{fill:#e6e6e6} .band{fill:#1b222c} .grid{stroke:#3a434f} .good{stroke:#6cb6ff} .slow{stroke:#f0a94a} .bad{stroke:#ff6b6b}}
</style>
<rect class="back" width="%d" height="%d"/>
`, pictureWidth, height, pictureWidth, height)
	text := func(x, y float64, anchor, s string) {
		fmt.Fprintf(&b, "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"%s\">%s</text>\n", x, y, anchor, s)
	}
	label := 0.0
	for i, s := range c.Steps {
		if i%2 == 0 {
			for _, top := range []int{countTop, slowTop} {
				fmt.Fprintf(&b, "<rect class=\"band\" x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\"/>\n", x(s.from), top, x(s.to)-x(s.from), plotHeight)
			}
		}
		label = max(label+20, (x(s.from)+x(s.to))/2) // Keep the labels of narrow bands apart.
		text(label, countTop-8, "middle", fmt.Sprint(i+1))
		column, row := i%2, i/2
		text(float64(plotLeft+column*plotWidth/2), float64(legendTop+row*legendLine), "start",
			fmt.Sprintf("%d  %s: %.1f s, %d failed, slowest %d ms", i+1, s.Name, (s.to-s.from).Seconds(), s.Failed, s.slowest.Milliseconds()))
	}
	line := func(y float64, s string) {
		fmt.Fprintf(&b, "<path class=\"grid\" d=\"M%d %.1fh%d\"/>\n", plotLeft, y, plotWidth)
		text(plotLeft-8, y+5, "end", s)
	}
	for n := 0; n <= most; n += unit {
		line(count(n), fmt.Sprint(n))
	}
	for ms := 1; ms <= 10000; ms *= 10 {
		line(slow(time.Duration(ms)*time.Millisecond), fmt.Sprint(ms))
	}
	text(plotLeft, countTop-34, "start", "Commands in 0.1 s; red: failed")
	text(plotLeft, slowTop-12, "start", "The slowest of them, in ms")
	every := max(1, int(length.Seconds()/10+4)/5*5)
	for s := 0; s <= int(length.Seconds()); s += every {
		text(x(time.Duration(s)*time.Second), slowTop+plotHeight+22, "middle", fmt.Sprint(s, " s"))
	}
	var good, slowest, bad strings.Builder
	for i, t := range c.ticks {
		at := x(min(length, time.Duration(i)*tick+tick/2))
		command := 'L'
		if i == 0 {
			command = 'M'
		}
		fmt.Fprintf(&good, "%c%.1f %.1f", command, at, count(t.Succeeded))
		fmt.Fprintf(&slowest, "%c%.1f %.1f", command, at, slow(t.slowest))
		if t.Failed > 0 {
			fmt.Fprintf(&bad, "M%.1f %dV%.1f", at, countTop+plotHeight, min(count(t.Failed), countTop+plotHeight-6))
		}
	}
	fmt.Fprintf(&b, "<path class=\"good\" d=\"%s\"/>\n<path class=\"slow\" d=\"%s\"/>\n<path class=\"bad\" d=\"%s\"/>\n</svg>\n", &good, &slowest, &bad)
	return b.String()
}
