package captures

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file runs the background tasks of change capture (CHANGES). A capture records changes to
// keys, from all shards, in one Redis stream. Each shard's primary runs one sender per capture,
// which delivers the shard's changes to that stream. It also exchanges the catalog, which holds the
// definitions of captures and search indexes, with the other primaries, because every shard needs a
// current copy to record and index its own writes.

const (
	requestTimeout = 2 * time.Second // For one request to a shard.
	checkInterval  = time.Second     // Between checks for a changed slot map, and between retries.
)

// Captures is a node's part in change capture. It is safe for concurrent use.
type Captures struct {
	n       core.MapWriter
	leaders *core.Leaders
	inboxes inboxes

	lastCatalog atomic.Pointer[knownCatalog]
}

// New returns the part, and adds the requests that it answers as the primary of a shard.
func New(n core.MapWriter, leaders *core.Leaders) *Captures {
	c := &Captures{n: n, leaders: leaders}
	leaders.AddService(core.SvcCaptureStatus, c.serveStatus)
	leaders.AddService(core.SvcCaptureItems, c.serveItems)
	return c
}

// task is a goroutine that Lead owns.
type task struct {
	wake chan struct{}
	stop context.CancelFunc
}

func startTask(ctx context.Context, wg *sync.WaitGroup, run func(context.Context, <-chan struct{})) task {
	ctx, stop := context.WithCancel(ctx)
	t := task{make(chan struct{}, 1), stop}
	wg.Go(func() { run(ctx, t.wake) }) // Exits when ctx ends.
	return t
}

func (t task) signal() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// pause waits for a signal or the end of ctx, but no longer than limit unless that is zero.
func pause(ctx context.Context, wake <-chan struct{}, limit time.Duration) {
	var timer <-chan time.Time
	if limit != 0 {
		timer = time.After(limit)
	}
	select {
	case <-ctx.Done():
	case <-wake:
	case <-timer:
	}
}

// Lead does the work of a shard's primary, until ctx ends or the node stops.
func (c *Captures) Lead(ctx context.Context, g *store.Group) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	exchange := startTask(ctx, &wg, func(ctx context.Context, wake <-chan struct{}) { c.exchangeLoop(ctx, g, wake) })
	senders, last := map[uint64]task{}, catalogRole{}
	for {
		// The role holds what calls for another exchange if it changes, such as the catalog's
		// version and whether this shard has the authoritative copy.
		role, current := roleOf(g)
		if role != last {
			last = role
			exchange.signal()
		}
		c.runSenders(ctx, &wg, g, current, senders)
		select {
		case <-g.CaptureNews():
		case <-ctx.Done():
			return
		case <-c.n.Stop:
			return
		}
	}
}

// runSenders starts, wakes and stops senders, so that each active capture has one.
func (c *Captures) runSenders(ctx context.Context, wg *sync.WaitGroup, g *store.Group, current catalog.Catalog, senders map[uint64]task) {
	for id, t := range senders {
		if t.signal(); current.ByID(id) == nil {
			t.stop()
			delete(senders, id)
		}
	}
	for _, def := range current.Captures {
		if _, running := senders[def.ID]; def.Active && !running {
			senders[def.ID] = startTask(ctx, wg, (&sender{c: c, g: g, def: def}).run)
		}
	}
}

// ReportLoss tells a shard's primary that the replica g may have lost acknowledged writes, for
// example in a recovery, so that readers of the captures' streams learn of the gap. It retries
// until that has succeeded, the replica is closed, or the node stops.
func (c *Captures) ReportLoss(g *store.Group) {
	ctx, cancel := c.n.StopContext()
	defer cancel()
	for b := backoff(); c.reportLoss(ctx, g) != nil && b.Sleep(ctx); {
		select {
		case <-g.Closed():
			return
		default:
		}
	}
}

func (c *Captures) reportLoss(ctx context.Context, g *store.Group) error {
	m, err := c.slotMap()
	if err != nil {
		return err
	}
	if c.supported(m) {
		if _, err := c.ask(ctx, request{Shard: g.ID(), Message: fsm.WritesLost()}); err != nil {
			return err
		}
	}
	return g.ClearLoss()
}
