package forward

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// This file delays writes after a change of primary, so that Sentinel clients do not execute them
// twice.
//
// When a Sentinel announces a new master, its clients close their connections and resend unanswered
// commands there. If the former primary kept forwarding their writes, one would always be in flight
// at that point, and would run twice. It therefore holds writes until the announcement has spread,
// and drops those whose client has disconnected. All of its clients are delayed, because it cannot
// tell which of them use a Sentinel.

// announceDelay is the time allowed for Sentinel clients to learn of a new primary. A Sentinel
// checks ten times per second.
const announceDelay = 500 * time.Millisecond

// changeover tracks when this node stopped being the first shard's primary, which is the node that
// Sentinels announce as the master of the whole server. It is safe for concurrent use.
type changeover struct {
	enabled atomic.Bool
	ask     atomic.Pointer[func() bool]
	led     atomic.Bool // The node was the primary at the last check.
	lost    atomic.Pointer[demotion]
}

// demotion is one loss of the primary's role.
type demotion struct {
	at       time.Time     // When a write first noticed it.
	decided  chan struct{} // Closed once listened is valid.
	listened bool          // Clients may be following a Sentinel.
}

// Listen sets whether this node's clients may be following a Sentinel's announcements. If so, their
// writes are briefly delayed after the node stops being the primary.
func (fw *Forwarder) Listen(on bool) { fw.changeover.enabled.Store(on) }

// ConfirmListenWith sets a function that finds out what Listen reports periodically. If Listen is
// off when the node stops being the primary, writes wait for ask, because a client may just have
// subscribed at another node.
func (fw *Forwarder) ConfirmListenWith(ask func() bool) { fw.changeover.ask.Store(&ask) }

// markPrimary records that this node is the first shard's primary.
func (c *changeover) markPrimary() {
	if !c.led.Load() { // Avoid a contended store on every batch.
		c.led.Store(true)
	}
}

// remaining returns how much longer writes must wait. The first call after markPrimary starts the
// delay.
func (c *changeover) remaining() time.Duration {
	if c.led.Load() {
		d := &demotion{at: time.Now(), decided: make(chan struct{})}
		c.lost.Store(d)
		c.led.Store(false) // Last, so that a concurrent write finds either led or lost.
		ask := c.ask.Load()
		d.listened = c.enabled.Load() || ask != nil && (*ask)()
		close(d.decided)
	}
	d := c.lost.Load()
	if d == nil || time.Since(d.at) >= announceDelay {
		return 0
	}
	if <-d.decided; !d.listened {
		return 0
	}
	return announceDelay - time.Since(d.at)
}

// awaitAnnouncement delays a client's write until the new primary has been announced, and reports
// whether it waited. It returns store.ErrAbandoned if the client has disconnected meanwhile.
func (fw *Forwarder) awaitAnnouncement(u *fsm.Unit) (waited bool, err error) {
	if u.Abandoned == nil { // The batch is not from a local session.
		return false, nil
	}
	for {
		if fw.first.Here() != nil {
			fw.changeover.markPrimary()
			return waited, nil
		}
		left := fw.changeover.remaining()
		if left <= 0 {
			break
		}
		waited = true
		if !retry.SleepOrStop(context.Background(), fw.n.Stopping(), min(left, announceDelay/10)) {
			return true, store.ErrClosed
		}
	}
	if waited && u.Abandoned() {
		return true, store.ErrAbandoned
	}
	return waited, nil
}
