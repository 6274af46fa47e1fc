package operate

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/tool/backup"
)

// Event is what is under way or has ended, a line of JSON with --json.
type Event struct {
	Action string `json:"action"` // add, remove, drain, resume, replace, move, rebalance, shards or recover; wait while nobody says how it is
	Done   bool   `json:"done"`
	Text   string `json:"text"` // for people

	Node string `json:"node,omitempty"` // ID of the node that it is about

	// Of slots that move.
	Slots       int   `json:"slots,omitempty"`        // that have moved
	Total       int   `json:"total,omitempty"`        // that were to move
	Keys        int64 `json:"keys,omitempty"`         // that have moved
	Bytes       int64 `json:"bytes,omitempty"`        // likewise
	Rate        int64 `json:"rate,omitempty"`         // bytes a second
	SecondsLeft int64 `json:"seconds_left,omitempty"` // as it looks
}

// report shows what is under way, when that has changed.
func (c *Cluster) report(e Event) {
	if e.Text == c.last && !e.Done {
		return
	}
	c.last = e.Text
	if c.JSON {
		_ = json.NewEncoder(c.Out).Encode(e) // who doesn't listen doesn't stop the cluster
		return
	}
	switch terminal := c.clearLine(); {
	case e.Done:
		fmt.Fprintln(c.Out, e.Text)
	case terminal:
		fmt.Fprint(c.Show, cut(e.Text, screen-1))
	default:
		fmt.Fprintln(c.Show, e.Text)
	}
	c.shown = !e.Done
}

// notice says something that stays on the screen while there is more to come.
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

// moving describes moves of slots.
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

// timeLeft returns how long so many bytes take, "" if that isn't known.
func timeLeft(bytes, rate int64) string {
	if bytes <= 0 || rate <= 0 {
		return ""
	}
	return (time.Duration(bytes/rate+1) * time.Second).String()
}
