package demo

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"
)

// display prints permanent lines and the current status. On a terminal, the status is a block below
// those lines that is redrawn in place. Elsewhere, it is one more line every second.
type display struct {
	out   io.Writer
	width func() int  // the number of columns; nil unless out is a terminal
	fail  func(error) // called when a write fails
	err   error       // the first write error

	status []string // the block that is on the terminal now

	// The write rate is measured over intervals of a second.
	measuredAt    time.Duration
	measuredCount int
	rate          int
}

func newDisplay(out io.Writer, fail func(error)) *display {
	d := &display{out: out, fail: fail}
	if f, ok := out.(*os.File); ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" {
		d.width = func() int {
			if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
				return columns
			}
			return 80
		}
	}
	return d
}

// print adds a permanent line above the status.
func (d *display) print(line string) { d.draw(line+"\n", d.status) }

// clear removes the status from a terminal.
func (d *display) clear() { d.draw("", nil) }

// update shows the current status.
func (d *display) update(elapsed time.Duration, nodes []*node, p progress) {
	if d.measuredAt == 0 {
		d.measuredAt, d.measuredCount = elapsed, p.acknowledged
	}
	interval := elapsed - d.measuredAt
	due := interval >= time.Second
	if due {
		d.rate = int(float64(p.acknowledged-d.measuredCount) / interval.Seconds())
		d.measuredAt, d.measuredCount = elapsed, p.acknowledged
	}
	writes := thousands(p.acknowledged) + " writes acknowledged"
	if d.rate > 0 || due {
		writes += ", " + thousands(d.rate) + " per second"
	}
	if d.width == nil {
		if due {
			d.print(stamp(elapsed) + "  " + writes)
		}
		return
	}
	status := []string{""}
	for _, n := range nodes {
		status = append(status, fmt.Sprintf("        %s  %s  %s", n, n.addr, n.role))
	}
	d.draw("", append(status, stamp(elapsed)+writes))
}

// draw replaces the status on the terminal with text, followed by the new status.
func (d *display) draw(text string, status []string) {
	var b strings.Builder
	if len(d.status) > 0 {
		fmt.Fprintf(&b, "\r\x1b[%dA\x1b[J", len(d.status)) // Move up and erase to the end of the screen.
	}
	b.WriteString(text)
	for _, line := range status {
		// A line that wrapped would occupy more rows than the next call erases.
		b.WriteString(line[:min(len(line), d.width()-1)] + "\n")
	}
	d.status = status
	if b.Len() == 0 || d.err != nil {
		return
	}
	if _, err := io.WriteString(d.out, b.String()); err != nil {
		d.err = fmt.Errorf("cannot write the demo's output: %w", err)
		d.fail(d.err)
	}
}

// stamp formats the time since the start of the demo as the prefix of a line.
func stamp(elapsed time.Duration) string { return fmt.Sprintf("%5.1fs  ", elapsed.Seconds()) }

func milliseconds(d time.Duration) string { return thousands(int(d.Milliseconds())) + " ms" }

// thousands formats a non-negative number with commas.
func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}
