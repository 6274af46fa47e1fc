package explore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
)

// A drill applies one fault at a time to healthy servers with default settings. Unlike the other
// plans, it can therefore check how long writes stop, and whether the probes tell the truth.

// drillKind is a kind of fault with its expected cost.
type drillKind struct {
	name  string
	pause time.Duration // The longest time that a write at a healthy node may take, with retries.
	all   bool          // It slows down all nodes equally, so no primary may change.
	run   func(s strike)
}

// drillValue is large enough to be lost on a link that drops large messages.
var drillValue = strings.Repeat("x", 2000)

var drillKinds = []drillKind{
	{"isolation", 5 * time.Second, false, func(s strike) { s.cut(s.links(true, true)) }},
	// A node that cannot receive is not silent. Unlike in TCP, it keeps sending without acknowledgments.
	{"one-way cut", 8 * time.Second, false, func(s strike) { s.cut(s.links(s.size%2 == 0, s.size%2 == 1)) }},
	{"flapping", 8 * time.Second, false, strike.flap},
	{"stall on large messages", 8 * time.Second, false, func(s strike) { s.degrade(s.w.net.StallAbove, 1400) }},
	{"hung disk", 8 * time.Second, false, func(s strike) { s.raise(&s.hung, func() {}) }},
	{"very slow disk", 8 * time.Second, false, func(s strike) { s.delayDisks(3*time.Second, s.machine) }},
	{"crash", 2 * time.Second, false, func(s strike) { s.raise(&s.down, s.kill) }},
	{"slow disks", time.Minute, true, func(s strike) { s.delayDisks(3*time.Second, s.w.in(primaryRegion)...) }},
	{"large value on slow links", 35 * time.Second, true, strike.sendLargeValue},
}

// NewDrill returns the plan of a drill, which has each kind of fault once.
func NewDrill(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &Plan{Seed: seed, Drill: true, Topology: Topology{Nodes: pick(r, 3, 3, 5), Shards: pick(r, 1, 4),
		Cluster: seed%3 == 0, Link: pick[time.Duration](r, 50, 1000, 25_000) * time.Microsecond, Disk: time.Millisecond}}
	p.Features = p.deployment().Limit(p.Features)
	if r.IntN(3) == 0 { // A lease delays a failover, which must still meet its bound.
		p.Set("quorate-read-lease", "200")
	}
	if seed%3 == 2 {
		p.Nodes, p.Secondary = 3, 1
	}
	for _, i := range r.Perm(len(drillKinds)) {
		f := drawFault(r, []string{drillKinds[i].name})
		f.Target, f.At, f.For = pick(r, anyNode, aPrimary, aPrimary), between(r, 0, 4*time.Second), 20*time.Second
		p.Faults = append(p.Faults, f)
	}
	return p
}

// sendLargeValue writes a value that needs 5 to 15 s to reach the replicas. It fills its sender's
// uplink, which then delays all other messages by up to a second.
func (s strike) sendLargeValue() {
	size := (2 + s.size%5) << 20
	rate := size / (5 + s.size/100) // For each replica.
	for _, m := range s.w.in(primaryRegion) {
		var others []string
		for _, to := range (strike{machine: m, w: s.w}).peers() {
			others = append(others, to.name)
			s.w.net.SetBuffer(m.name, to.name, rate)
			defer s.w.net.SetBuffer(m.name, to.name, 0)
		}
		s.w.net.ShareBandwidth(m.name, others, rate*len(others))
		defer s.w.net.ShareBandwidth(m.name, others, 0)
	}
	if err := errors.Join(s.w.ask(s.machine, "SET", "{b}large", strings.Repeat("x", size)), s.w.ask(s.machine, "DEL", "{b}large")); err != nil {
		s.w.report(&mixed.Finding{Kind: "a large value on slow links fails", Detail: err.Error()})
	}
}

// drill runs the faults of the plan one after another.
func (w *world) drill() {
	for _, f := range w.plan.Faults {
		if !w.awaitComplete() {
			return
		}
		time.Sleep(f.At) // The shards may become idle.
		kind := drillKinds[slices.IndexFunc(drillKinds, func(k drillKind) bool { return k.name == f.Kind })]
		victim := w.target(f, w.members(primaryRegion))
		w.runDrill(kind, f, victim)
		if !kind.all {
			w.stopAnotherWhenComplete(victim, f.Node)
		}
	}
}

func (w *world) runDrill(kind drillKind, f Fault, victim *machine) {
	w.note("%v begins at %s", f, victim.name)
	terms := w.terms()
	lasting, heal := context.WithCancel(context.Background())
	var fault sync.WaitGroup
	fault.Go(func() { kind.run(strike{lasting, victim, w, f.Size}) })
	defer fault.Wait()
	defer heal()
	w.checkWrites(f.Kind, victim, f.For, kind.pause)
	if now := w.terms(); kind.all && now != terms {
		w.report(&mixed.Finding{Kind: "primaries change among equally slow nodes", Subject: f.Kind, Detail: terms + " became " + now})
	}
	for _, m := range w.members(primaryRegion) {
		if kind.all || m == victim && f.Kind != "isolation" && f.Kind != "one-way cut" {
			continue
		}
		var election time.Duration
		if f.Kind == "flapping" { // It can cause one at any time.
			election = kind.pause
		}
		if err := await(election, func() error { return checkProbes(m, m != victim) }); err != nil {
			w.report(&mixed.Finding{Kind: "a probe is wrong", Subject: f.Kind, Detail: err.Error()})
		}
	}
}

// checkProbes requires that a healthy node serves, and that any other neither serves nor is ready. A
// healthy node may be waiting for a new replica, so it need not be ready.
func checkProbes(m *machine, healthy bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	serves, ready := m.node().Router.CheckServes(ctx), m.node().Placement.CheckReady(ctx)
	if (serves == nil) != healthy || ready == nil && !healthy {
		return fmt.Errorf("%s: /health: %v; /ready: %v", m.name, serves, ready)
	}
	return nil
}

// checkWrites keeps writing to all shards through all nodes but one. It reports a write that takes
// longer than the limit, and a shard that stays slow.
func (w *world) checkWrites(subject string, except *machine, period, limit time.Duration) {
	end := time.Now().Add(period)
	var clients sync.WaitGroup
	defer clients.Wait()
	for _, m := range w.in(primaryRegion, secondaryRegion) {
		if m == except {
			continue
		}
		for _, tag := range []string{"{a}", "{b}", "{c}", "{d}"} {
			clients.Go(func() {
				var lost, longest time.Duration
				for ; time.Now().Before(end); time.Sleep(rand.N(time.Second)) {
					began := time.Now()
					if await(limit, func() error { return w.ask(m, "SET", tag+"drill", drillValue) }) == nil {
						w.countAnswer()
					}
					if took := time.Since(began); took > 2*time.Second {
						lost, longest = lost+took, max(longest, took)
					}
				}
				if longest > limit || limit < period/2 && lost > limit {
					w.report(&mixed.Finding{Kind: "writes stop for too long: " + subject, Subject: tag + " at " + m.name,
						Detail: fmt.Sprintf("for %v at once, and %v in all", longest, lost)})
				}
			})
		}
	}
}

func (w *site) countAnswer() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Units[0]++
}

// terms describes the terms of all replicas of shards.
func (w *world) terms() string {
	terms := map[uint32]uint64{}
	for _, m := range w.members(primaryRegion) {
		if n := m.node(); n != nil {
			for id, g := range n.Groups() {
				terms[id] = max(terms[id], g.Status().Term)
			}
		}
	}
	return fmt.Sprint(terms)
}

// awaitComplete reports whether all nodes come to say that the cluster is complete.
func (w *world) awaitComplete() bool {
	err := await(convergenceBound, func() error {
		for _, m := range w.members(primaryRegion) {
			n := m.node()
			if n == nil {
				return errors.New(m.name + " is not running")
			}
			if r := n.Placement.Redundancy(); !r.Complete {
				return errors.New(m.name + ": " + r.Reason)
			}
		}
		return nil
	})
	if err != nil {
		w.report(&mixed.Finding{Kind: "the cluster does not become complete", Detail: err.Error()})
	}
	return err == nil
}

// stopAnotherWhenComplete lets a node catch up on slow links. As soon as any node reports that the
// cluster is complete, it kills another one, which must not stop writes.
func (w *world) stopAnotherWhenComplete(recovering *machine, choice int) {
	ctx, cancel := context.WithTimeout(context.Background(), convergenceBound)
	defer cancel()
	s := strike{ctx, recovering, w, 0}
	for _, l := range s.links(false, true) {
		w.net.SetBandwidth(l[0], l[1], 100<<10)
		defer w.net.SetBandwidth(l[0], l[1], 0)
	}
	complete := func(m *machine) bool { n := m.node(); return n != nil && n.Placement.Redundancy().Complete }
	for !slices.ContainsFunc(w.members(primaryRegion), complete) {
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			w.awaitComplete()
			return
		}
	}
	other := s.peers()[choice%(w.plan.Nodes-1)]
	w.note("the cluster is complete: killing %s", other.name)
	other.down.Add(1)
	defer other.down.Add(-1)
	other.kill()
	w.checkWrites("a stop while the cluster is complete", other, time.Second, 3*time.Second)
}
