package explore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
)

// This file checks guarantee L5 of docs/leases.md, and that leases still expire. L5 allows each
// outage to use a fifth of the TTL, so the overlapping faults of a round may legitimately end a
// lease. The check therefore runs after the rounds, with one fault at a time.

const (
	leaseTTL      = 4 * time.Second
	renewalPeriod = leaseTTL / 10
)

// singleOutages names the ordinary kinds of fault that a lease must survive. It omits those that
// lose data, and those that can cause a series of outages, such as flapping and slow disks.
var singleOutages = []string{"crash", "restart", "isolation", "hung disk", "outage", "required replicas", "failover"}

// outageKinds returns those kinds, and others in which nodes refuse renewals while their shards are
// healthy.
func outageKinds() []kind {
	forwards := func(t Topology) bool { return t.Nodes > 1 && !t.Cluster && !t.Replicas && t.Secondary == 0 }
	return append(slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !slices.Contains(singleOutages, k.name) }),
		kind{name: "long pause", run: strike.pauseWrites},
		kind{name: "late listeners", run: func(s strike) { s.delayListeners(nil, 2*leaseTTL) }},
		kind{name: "single listener", applies: forwards, run: strike.listenAlone},
		kind{name: "unassigned slot", applies: func(t Topology) bool { return t.Cluster }, run: strike.unassignSlot},
	)
}

// drawOutages returns the faults for checkLeases. It draws only one, to keep runs short.
func drawOutages(r *rand.Rand, t Topology) []Fault {
	var names []string
	for _, k := range outageKinds() {
		if k.applies == nil || k.applies(t) {
			names = append(names, k.name)
		}
	}
	f := drawFault(r, names)
	f.Target, f.For = aPrimary, between(r, leaseTTL, 4*leaseTTL)
	return []Fault{f}
}

// checkLeases runs the plan's outages. The servers must have converged.
func (w *world) checkLeases() {
	for _, f := range w.plan.Outages {
		if !w.renewThrough(f) || !w.awaitConvergence() {
			return
		}
	}
}

// renewThrough reports whether leases survive a fault while their holders renew them, and expire
// when the holders stop.
func (w *world) renewThrough(f Fault) bool {
	victim := w.target(f, w.members(primaryRegion))
	leases := w.acquireLeases(victim, "renewed")
	renewing, stop := context.WithCancel(context.Background())
	var holders sync.WaitGroup
	for _, l := range leases {
		holders.Go(func() { w.keepRenewing(renewing, l) }) // Waited for below.
	}
	w.note("%s of %s begins while leases are held", f.Kind, victim.name)
	ctx, cancel := context.WithTimeout(context.Background(), f.For)
	defer cancel()
	all := outageKinds()
	all[slices.IndexFunc(all, func(k kind) bool { return k.name == f.Kind })].run(strike{ctx, victim, w, f.Size})
	<-ctx.Done()
	w.note("%s of %s ends", f.Kind, victim.name)

	ended, kept := time.Now().UnixNano(), leases != nil
	for _, l := range leases {
		err := await(convergenceBound, func() error {
			if l.renewed.Load() < ended && !l.lost.Load() {
				return fmt.Errorf("no node renews %s", l.key)
			}
			return nil
		})
		if l.lost.Load() {
			err = fmt.Errorf("%s was last renewed at %s", l.key, time.Unix(0, l.renewed.Load()).Format("04:05.000"))
		}
		if err != nil {
			w.report(&mixed.Finding{Kind: "a renewing holder loses its lease", Subject: f.Kind, Detail: err.Error()})
			kept = false
		}
	}
	stop()
	holders.Wait()
	return kept && w.awaitExpiry(victim, leases)
}

// heldLease is a lease as its holder sees it. It is safe for concurrent use.
type heldLease struct {
	key, token string
	renewed    atomic.Int64 // When a recent successful renewal was sent, in Unix ns.
	lost       atomic.Bool
}

// acquireLeases acquires a lease in each shard through a machine. It starts again if that was slow,
// because the first lease is not renewed meanwhile. After a finding, it returns nil.
func (w *world) acquireLeases(m *machine, name string) (leases []*heldLease) {
	err := await(convergenceBound, func() error {
		began := time.Now()
		leases = nil
		for _, tag := range []string{"{a}", "{b}", "{c}", "{d}"} {
			key := fmt.Sprint(tag, name, began.UnixMilli())
			r, err := w.askPrimary(m, "LEASE", "ACQUIRE", key, name, milliseconds(leaseTTL))
			if err != nil {
				return err
			}
			leases = append(leases, &heldLease{key: key, token: string(r.Str)})
		}
		if took := time.Since(began); took > leaseTTL/4 {
			return fmt.Errorf("acquiring took %v", took)
		}
		return nil
	})
	if err != nil {
		w.report(&mixed.Finding{Kind: "no lease is granted", Subject: m.name, Detail: err.Error()})
		return nil
	}
	return leases
}

// keepRenewing renews a lease through all nodes until ctx ends. Each attempt has its own
// connection, because L5 does not cover a holder that is waiting for the wrong node.
func (w *world) keepRenewing(ctx context.Context, l *heldLease) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	for again := true; again; again = retry.Sleep(ctx, renewalPeriod) {
		for _, m := range w.members(primaryRegion) {
			attempts.Go(func() { w.renew(ctx, m, l) })
		}
	}
}

// renew sends one renewal to a machine, and records its outcome.
func (w *world) renew(ctx context.Context, m *machine, l *heldLease) {
	c, err := w.server(m.region).Dial(m.addr())
	if err != nil {
		return
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	sent := time.Now()
	switch r, err := c.Do("LEASE", "RENEW", l.key, l.token); {
	case err != nil:
	case !r.IsError():
		l.renewed.Store(sent.UnixNano())
	case strings.HasPrefix(string(r.Str), "LEASELOST"):
		l.lost.Store(true)
	}
}

// awaitExpiry reports whether leases that are no longer renewed expire. The bound is far above that
// of L4, because the nodes may still be recovering.
func (w *world) awaitExpiry(m *machine, leases []*heldLease) bool {
	time.Sleep(leaseTTL)
	for _, l := range leases {
		err := await(progressBound, func() error {
			r, err := w.server(m.region).Ask(m.addr(), 0, "GET", l.key)
			if err == nil && !r.Null {
				return fmt.Errorf("%s still exists", l.key)
			}
			return err
		})
		if err != nil {
			w.report(&mixed.Finding{Kind: "an abandoned lease does not expire", Subject: m.name, Detail: err.Error()})
			return false
		}
	}
	return true
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// pauseWrites pauses the clients until the fault ends.
func (s strike) pauseWrites() {
	end, _ := s.Deadline()
	s.operate("CLIENT", "PAUSE", milliseconds(time.Until(end)), "WRITE")
}

// delayListeners restarts all servers of the region. They elect primaries, but accept no clients
// during the delay. The exception may be nil.
func (s strike) delayListeners(exception *machine, delay time.Duration) {
	for _, m := range s.w.members(s.region) {
		if m != exception {
			s.w.exclusively(func() { m.nextArgs = []string{"--quorate-await-operator", fmt.Sprint(delay.Seconds())} })
		}
		m.kill()
	}
}

// listenAlone leaves one node to accept clients. It forwards renewals, so abandoned leases must
// expire in the shards of the other nodes too.
func (s strike) listenAlone() {
	members := s.w.members(s.region)
	m := members[s.size%len(members)]
	s.delayListeners(m, 2*progressBound)
	s.w.awaitExpiry(m, s.w.acquireLeases(m, "abandoned"))
	s.delayListeners(nil, 0)
}

// unassignSlot takes the cluster down by unassigning a slot that contains no lease.
func (s strike) unassignSlot() {
	const slot = 9
	s.operate("CLUSTER", "DELSLOTS", strconv.Itoa(slot))
	<-s.Done()
	s.w.note("the slot is assigned again: %v", await(progressBound, func() error {
		if s.w.newestMap(s.region).Serving(slot) != nil {
			return nil
		}
		return s.w.ask(s.machine, "CLUSTER", "ADDSLOTS", strconv.Itoa(slot))
	}))
}
