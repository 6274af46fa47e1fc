package forward

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/retry"
)

// This file holds clients' writes during a change of the first shard's primary, which is the node that
// Sentinels announce as the master of the whole server.
//
// When a Sentinel announces a new master, its clients close their connections and resend unanswered
// commands there. A write that has run but is unanswered at that moment runs twice. Before a planned
// change, the primary therefore admits no more writes, withdraws its clients' blocked pops, and waits for
// the writes in progress. After any change, it holds writes until the announcement has spread. All of its
// clients are delayed, because it cannot tell which of them use a Sentinel.
//
// Sessions wait before they send a batch. Waiting further down, at the shard that has changed, would
// withhold the replies of the batch's other shards and of the pipeline's earlier writes.

const (
	// announceDelay is the time allowed for Sentinel clients to learn of a new primary. A Sentinel
	// checks ten times per second.
	announceDelay = 500 * time.Millisecond
	// finishTimeout limits the wait for writes in progress. They may be the reason for the change.
	finishTimeout = 400 * time.Millisecond

	// Between distant nodes, both grow by these numbers of round trips.
	announceTrips, finishTrips = 6, 10
)

// changeover decides whether writes may begin. It is safe for concurrent use.
type changeover struct {
	distance func() time.Duration // The round trip to a majority. It may be nil.

	enabled atomic.Bool
	ask     atomic.Pointer[func() bool]
	finish  atomic.Pointer[func()]
	deposed atomic.Int64 // When the last unplanned loss of the role was noticed, in monotonic ns.
	planned atomic.Int32 // Transfers in progress.
	running atomic.Int64 // Batches that were admitted and have not ended.
	until   atomic.Int64 // The end of the hold, in monotonic ns, or 0.

	mu  sync.Mutex  // Orders the changes of led and until.
	led atomic.Bool // The node was the primary at the last check.
}

// Listen sets whether this node's clients may be following a Sentinel's announcements. If so, their
// writes are briefly delayed when the node stops being the primary.
func (fw *Forwarder) Listen(on bool) { fw.changeover.enabled.Store(on) }

// ConfirmListenWith sets a function that finds out what Listen reports periodically. It is called if
// Listen is off at a change of primary, because a client may just have subscribed at another node.
func (fw *Forwarder) ConfirmListenWith(ask func() bool) { fw.changeover.ask.Store(&ask) }

// FinishWritesWith sets the function that brings this node's blocked writes and pipelines to an end.
func (fw *Forwarder) FinishWritesWith(finish func()) { fw.changeover.finish.Store(&finish) }

// Deposed implements transport.WriteGate.
func (fw *Forwarder) Deposed() int64 { return fw.changeover.deposed.Load() }

// BeginWrite implements transport.WriteGate.
func (fw *Forwarder) BeginWrite() bool { return fw.changeover.admit(fw.leadsFirst()) }

func (fw *Forwarder) leadsFirst() bool {
	g := fw.first.replica()
	return g != nil && g.Leading()
}

// noteRole tells the changeover of a new role that no write may notice soon. It does not block.
func (fw *Forwarder) noteRole() {
	if c := &fw.changeover; c.noteRole(fw.leadsFirst()) {
		fw.n.Spawn(c.endNeedlessHold) // Asking has a timeout.
	}
}

// EndWrite implements transport.WriteGate.
func (fw *Forwarder) EndWrite() { fw.changeover.running.Add(-1) }

// PrepareTransfer implements store.ReplicaOptions.PrepareTransfer for the first shard.
func (fw *Forwarder) PrepareTransfer(ctx context.Context) (done func(moved bool)) {
	return fw.changeover.prepare(ctx)
}

func (c *changeover) prepare(ctx context.Context) (done func(moved bool)) {
	c.planned.Add(1)
	var delay time.Duration
	if c.listened() {
		delay = c.allowing(announceDelay, announceTrips)
		c.until.Store(math.MaxInt64)
		ctx, cancel := context.WithTimeout(ctx, c.allowing(finishTimeout, finishTrips))
		defer cancel()
		// A pop that is about to block is found by a later round.
		for pause := time.Millisecond; c.running.Load() > 0; pause = min(2*pause, finishTimeout/20) {
			if finish := c.finish.Load(); finish != nil {
				(*finish)()
			}
			if !retry.Sleep(ctx, pause) {
				break
			}
		}
	}
	return func(moved bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.planned.Add(-1)
		if moved {
			c.until.Store(monotonic.Now() + int64(delay))
			c.led.Store(false)
		} else {
			c.until.Store(0)
		}
	}
}

// allowing extends a time by a number of round trips.
func (c *changeover) allowing(d, trips time.Duration) time.Duration {
	if c.distance == nil {
		return d
	}
	return d + trips*c.distance()
}

// majorityRoundTrip returns the distance of the first shard's voters, or zero if it is unknown.
func (fw *Forwarder) majorityRoundTrip() time.Duration {
	if g := fw.first.replica(); g != nil {
		return min(g.MajorityRoundTrip(), time.Second)
	}
	return 0
}

func (c *changeover) listened() bool {
	ask := c.ask.Load()
	return c.enabled.Load() || ask != nil && (*ask)()
}

func (c *changeover) endNeedlessHold() {
	if until := c.until.Load(); !c.listened() {
		c.until.CompareAndSwap(until, 0)
	}
}

// admit reports whether a write may begin, and if so counts it as running.
func (c *changeover) admit(leads bool) bool {
	if leads != c.led.Load() && c.noteRole(leads) {
		c.endNeedlessHold()
	}
	c.running.Add(1) // First, so that PrepareTransfer either waits for this write or holds it.
	if until := c.until.Load(); until != 0 && monotonic.Now() < until {
		c.running.Add(-1)
		return false
	}
	return true
}

// noteRole records whether the node is the primary, and reports whether that has started a hold.
func (c *changeover) noteRole(leads bool) (holds bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if holds = c.led.Load() && !leads && c.planned.Load() == 0; holds {
		c.until.Store(monotonic.Now() + int64(c.allowing(announceDelay, announceTrips)))
		c.deposed.Store(monotonic.Now())
	}
	c.led.Store(leads) // Last, so that a concurrent write finds either the old role or the hold.
	return holds
}
