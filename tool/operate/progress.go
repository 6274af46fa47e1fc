package operate

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/tool/backup"
)

// Event reports an operation's progress or result. With --json, each is printed as one line.
type Event struct {
	// Action is add, remove, drain, resume, replace, move, rebalance, shards or recover. It is wait
	// while the operation is blocked on a majority or on a joining node.
	Action string `json:"action"`
	Done   bool   `json:"done"`
	Text   string `json:"text"` // Human-readable.

	Node string `json:"node,omitempty"` // The ID of the affected node.

	// The progress of slot migrations.
	Slots       int   `json:"slots,omitempty"`        // Slots moved so far.
	Total       int   `json:"total,omitempty"`        // Slots to move in total.
	Keys        int64 `json:"keys,omitempty"`         // Keys moved so far.
	Bytes       int64 `json:"bytes,omitempty"`        // Bytes moved so far.
	Rate        int64 `json:"rate,omitempty"`         // Bytes per second.
	SecondsLeft int64 `json:"seconds_left,omitempty"` // An estimate.
}

// report prints a result, or a progress line if its text has changed.
func (c *Cluster) report(e Event) {
	if e.Text == c.last && !e.Done {
		return
	}
	c.last = e.Text
	if c.JSON {
		_ = json.NewEncoder(c.Out).Encode(e) // An output error must not stop the operation.
		return
	}
	switch terminal := c.clearLine(); {
	case e.Done:
		fmt.Fprintln(c.Out, e.Text)
	case terminal:
		fmt.Fprint(c.Show, cut(e.Text, screenWidth-1))
	default:
		fmt.Fprintln(c.Show, e.Text)
	}
	c.shown = !e.Done
}

// notice prints a message that later progress lines do not overwrite.
func (c *Cluster) notice(e Event) {
	if c.JSON {
		c.report(e)
		return
	}
	c.clearLine()
	fmt.Fprintln(c.Show, e.Text)
}

// clearLine erases the progress line if it is on a terminal, and reports whether Show is one.
func (c *Cluster) clearLine() (terminal bool) {
	if f, ok := c.Show.(*os.File); ok {
		info, err := f.Stat()
		terminal = err == nil && info.Mode()&os.ModeCharDevice != 0
	}
	if terminal && c.shown {
		fmt.Fprint(c.Show, "\r\x1b[K")
	}
	return terminal
}

// estimateAfter is how long data must have been moving before the remaining time is estimated.
const estimateAfter = 5 * time.Second

// A pace measures the average rate of moves. The servers' rate is unsuitable for an estimate: it
// includes the time in which a move has waited for its new shard.
type pace struct {
	since time.Time // When data was first seen to have moved.
	bytes int64     // How much that was.
}

// average takes the bytes moved so far, and returns bytes per second, or 0 if it is too early.
func (p *pace) average(bytes int64) int64 {
	if p.bytes == 0 {
		p.since, p.bytes = time.Now(), bytes
	}
	if elapsed := time.Since(p.since); elapsed >= estimateAfter {
		return int64(float64(bytes-p.bytes) / elapsed.Seconds())
	}
	return 0
}

// moving returns the combined progress of the migrations.
func moving(action string, moves []*node.MoveState, p *pace) Event {
	e, left := Event{Action: action}, int64(0)
	for _, mv := range moves {
		e.Slots, e.Total, e.Keys, e.Bytes, e.Rate = e.Slots+mv.Total-mv.Left, e.Total+mv.Total, e.Keys+mv.Keys, e.Bytes+mv.Bytes, e.Rate+mv.Rate
		left += mv.BytesLeft
	}
	e.Text = fmt.Sprintf("moved %d of %d slots, %s, %s, %s/s", e.Slots, e.Total, count(int(e.Keys), "key"), backup.Size(e.Bytes), backup.Size(e.Rate))
	rate := p.average(e.Bytes)
	if text := timeLeft(left, rate); text != "" {
		e.SecondsLeft = left/rate + 1
		e.Text += ", " + text + " left"
	}
	return e
}

// timeLeft formats the time needed to move bytes at rate, or returns "" if it is unknown.
func timeLeft(bytes, rate int64) string {
	if bytes <= 0 || rate <= 0 {
		return ""
	}
	return (time.Duration(bytes/rate+1) * time.Second).String()
}
