package forward

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// Clients that listen to a Sentinel close their connections when it names another master, and repeat at that one what they have no
// answer to. Were the former master's node to go on forwarding their writes without a pause, one would always be under way when they
// close, and run twice. So where somebody listens, the node that has led until now keeps writes for as long as the news takes, and
// doesn't begin those whose client has gone. Others wait for that moment, too: which client listens isn't known.

// announcedAfter is when all clients that listen know of a new leader: a Sentinel looks ten times a second.
const announcedAfter = 500 * time.Millisecond

// changeover is what a node remembers of having led the first group. Safe for concurrent use.
type changeover struct {
	listened atomic.Bool
	led      atomic.Bool  // when it was looked at last
	lost     atomic.Int64 // since when it doesn't lead any more, Unix ns
}

// Listen says whether clients of this node may hear from a Sentinel who leads.
func (fw *Forwarder) Listen(on bool) { fw.changeover.listened.Store(on) }

// leads notes that this node leads the first group.
func (c *changeover) leads() {
	if !c.led.Load() { // each write asks
		c.led.Store(true)
	}
}

// left returns for how long writes have to wait, as this node has led a moment ago.
func (c *changeover) left() time.Duration {
	if c.led.CompareAndSwap(true, false) {
		c.lost.Store(time.Now().UnixNano())
	}
	lost := c.lost.Load()
	if lost == 0 || !c.listened.Load() {
		return 0
	}
	return announcedAfter - time.Duration(time.Now().UnixNano()-lost)
}

// announce has a client's write wait until all know of the new leader. It reports whether the write had to wait, and returns
// ErrAbandoned if its client has gone.
func (fw *Forwarder) announce(u *fsm.Unit) (waited bool, err error) {
	if u.Abandoned == nil { // of no session here
		return false, nil
	}
	for {
		if fw.first.Here() != nil {
			fw.changeover.leads()
			return waited, nil
		}
		left := fw.changeover.left()
		if left <= 0 {
			break
		}
		waited = true
		if !retry.SleepOrStop(context.Background(), fw.n.Stopping(), min(left, announcedAfter/10)) {
			return true, store.ErrClosed
		}
	}
	if waited && u.Abandoned() {
		return true, store.ErrAbandoned
	}
	return waited, nil
}
