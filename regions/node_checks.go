package regions

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
)

// A link is a connection to a node of another region. If that node fails, its region continues
// without it, and so must the link. Each node therefore checks the nodes to which it has links, on
// separate connections. If one keeps failing while another node of its region passes, its links are
// closed, and new ones go to that node.
//
// A shorter timeout on each call would need no checks. But blocked commands can have none, and it would
// interrupt writes whenever the whole path to the region is slow, when no other node would do better.

const (
	checkInterval = time.Second
	// recheckInterval applies while a node is suspect.
	recheckInterval = 250 * time.Millisecond
	// The times without a passed check after which a node is suspect, and is abandoned.
	suspectAfter, abandonAfter = 2 * time.Second, 3 * time.Second
	// With a cluster-node-timeout above this default, in ms, abandonFailed waits 3/4 of it instead.
	defaultNodeTimeout = 15_000
)

// checkPadding makes a check and its answer larger than one packet, so that a path which loses only
// large packets fails the check too.
var checkPadding = make([]byte, 1500)

// errAbandoned ends the calls to an abandoned node. Another node of its region is available.
var errAbandoned = errors.New("one of its nodes does not respond")

// serveCheck implements callCheck. It returns nothing, which fails the check, if this node cannot
// reach a primary in its own region.
func (r *Regions) serveCheck() []byte {
	ctx, cancel := context.WithTimeout(r.ctx, 2*recheckInterval)
	defer cancel()
	if r.opt.Serves != nil && r.opt.Serves(ctx) != nil {
		return nil
	}
	return checkPadding
}

// checkTasks adds a task for each other region that has several nodes.
func (ls *links) checkTasks(s *state, wanted map[any]func(context.Context)) {
	if !s.hasRegions() {
		return
	}
	type checks struct {
		of    stamp.Life
		addrs string
	}
	for _, m := range s.Others() {
		if addrs := addrsOf(&m, s.Seeds); len(m.Addrs) > 1 {
			wanted[checks{m.ID, strings.Join(addrs, " ")}] = func(ctx context.Context) {
				c := &nodeChecks{links: ls, region: m.ID, passed: map[string]time.Time{}}
				var all sync.WaitGroup
				for _, addr := range addrs {
					all.Go(func() { c.run(ctx, addr) })
				}
				all.Wait()
			}
		}
	}
}

// addrsOf returns a region's addresses, followed by the other seeds, which are the addresses that
// the operator has supplied.
func addrsOf(m *roster.Member, seeds []string) []string {
	return slices.Concat(m.Addrs, slices.DeleteFunc(slices.Clone(seeds), func(a string) bool { return slices.Contains(m.Addrs, a) }))
}

// nodeChecks checks the nodes of one region. It is safe for concurrent use.
type nodeChecks struct {
	links  *links
	region stamp.Life

	mu     sync.Mutex
	passed map[string]time.Time // When each address last passed a check, or was seen without links.
}

// run checks one address while it has links, or while another one is suspect.
func (c *nodeChecks) run(ctx context.Context, addr string) {
	var own *link
	disconnect := func() {
		if own != nil {
			own.close()
		}
	}
	defer disconnect()
	c.note(addr)
	for streak, pause := 0, checkInterval; retry.Sleep(ctx, pause); {
		used, suspicion := len(c.links.openTo(c.region, addr)) > 0, c.failingFor(suspectAfter) != nil
		if pause = checkInterval; suspicion {
			pause = recheckInterval
		}
		if !used {
			c.note(addr)
		}
		if !used && !suspicion {
			disconnect()
			streak = 0
			continue
		}
		began := time.Now()
		if own == nil || own.broken {
			own, _ = c.links.dial(ctx, addr) // Heartbeats report the errors.
		}
		if own == nil || own.id != c.region || !own.check(ctx) {
			streak = 0
			continue
		}
		c.note(addr)
		// All nodes fail their checks during an election in their region, or a pause of this
		// process. This one must therefore pass two in a row, without delay, before the others are
		// abandoned. That gives them time to recover too.
		if streak++; !suspicion || time.Since(began) > suspectAfter {
			streak = 0
		} else if streak > 1 {
			c.abandonFailed(ctx, addr, time.Since(began))
		}
	}
}

// abandonFailed moves the links of failed nodes to one that has just passed a check in roundTrip. Each
// gets a last check on a new connection, because after an outage of the whole path, TCP can take
// seconds to resume the old one.
func (c *nodeChecks) abandonFailed(ctx context.Context, instead string, roundTrip time.Duration) {
	tolerance := abandonAfter
	if ms := c.links.opt.Config.Current().ClusterNodeTimeout; ms > defaultNodeTimeout {
		tolerance = time.Duration(ms) * time.Millisecond * 3 / 4
	}
	for _, addr := range c.failingFor(tolerance) {
		const handshakeTrips = 8
		if c.passesAnew(ctx, addr, 2*recheckInterval+handshakeTrips*roundTrip) {
			c.note(addr)
		} else if ctx.Err() == nil && slices.Contains(c.failingFor(tolerance), addr) {
			c.links.abandon(c.region, addr, instead)
		}
	}
}

func (c *nodeChecks) passesAnew(ctx context.Context, addr string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l, err := c.links.dial(ctx, addr)
	if err != nil {
		return false
	}
	defer l.close()
	return l.check(ctx)
}

// note restarts the time for which an address counts as failing.
func (c *nodeChecks) note(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passed[addr] = time.Now()
}

// failingFor returns the addresses that have links, and have not passed a check for so long.
func (c *nodeChecks) failingFor(d time.Duration) (addrs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for addr, at := range c.passed {
		if time.Since(at) > d && len(c.links.openTo(c.region, addr)) > 0 {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// check reports whether the other node can serve requests. Earlier releases refuse the call, which
// shows that they respond.
func (l *link) check(ctx context.Context) bool {
	l.timeout = abandonAfter
	answer, _ := l.call(ctx, callCheck, checkPadding)
	return len(answer) > 0 || l.refused
}

// openTo returns the pool's links to a node, including those in use.
func (ls *links) openTo(region stamp.Life, addr string) (all []*link) {
	for key := range ls.open.Range {
		if l := key.(*link); l.id == region && l.addr == addr {
			all = append(all, l)
		}
	}
	return all
}

// abandon interrupts all links to a node, and directs new ones to another.
func (ls *links) abandon(region stamp.Life, addr, instead string) {
	ls.opt.Logger.Warn("a node of another region has failed: its links move", "from", addr, "to", instead)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.last[region] = contact{addr: instead}
	for _, l := range ls.openTo(region, addr) {
		l.abandoned.Store(true)
		l.interrupt()
	}
}
