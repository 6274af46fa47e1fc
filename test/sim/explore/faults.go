package explore

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
)

// Fault is a failure or an operator's action.
type Fault struct {
	Kind    string
	Round   int
	At, For time.Duration // At counts from the start of the round.
	Target  string        // One of the constants below.
	Node    int           // Selects among the possible targets, modulo their number.
	Size    int           // From 0 to 999. Each kind derives its parameters from it.
}

// The machines that a fault can hit.
const (
	anyNode    = "a node"
	aPrimary   = "a primary"
	aVictim    = "an earlier victim" // Of a fault in the same round.
	lastVictim = "the last victim"
)

func (f Fault) String() string {
	return fmt.Sprintf("%s of %s (node %d, size %d)", f.Kind, f.Target, f.Node, f.Size)
}

// strike is a fault in progress. It lasts until its context ends.
type strike struct {
	context.Context
	*machine
	w    *world
	size int
}

// layer groups the kinds of fault for storms.
type layer int

const (
	other layer = iota // Storms do not use these.
	network
	disk
	software
	operator
)

// kind is a kind of fault.
type kind struct {
	name    string
	layer   layer
	failure bool                // It breaks one node, and can therefore be the lasting fault.
	applies func(Topology) bool // Nil means always.
	run     func(s strike)
}

func several(t Topology) bool { return t.Nodes > 1 || t.Secondary > 0 }

func redundant(t Topology) bool { return t.Nodes >= 3 && !t.Witness }

var kinds = []kind{
	{"crash", software, true, nil, func(s strike) { s.raise(&s.down, s.kill) }},
	{"restart", software, false, nil, func(s strike) { s.raise(&s.down, s.shutDown) }},
	{"isolation", network, true, several, func(s strike) { s.cut(s.links(true, true)) }},
	{"one-way cut", network, true, several, func(s strike) { s.cut(s.links(s.size%2 == 0, s.size%2 == 1)) }},
	{"cut link", network, true, several, func(s strike) { s.cut(s.oneLink()) }},
	{"flapping", network, true, several, strike.flap},
	{"resets", software, false, several, strike.resetConnections},
	{"low bandwidth", network, true, several, strike.limitBandwidth},
	{"stall on large messages", network, true, several, func(s strike) { s.degrade(s.w.net.StallAbove, 400+s.size) }},
	{"slow disk", disk, true, nil, strike.slowDisk},
	{"hung disk", disk, true, nil, func(s strike) { s.raise(&s.hung, func() {}) }},
	{"full disk", disk, true, nil, func(s strike) { s.fillDisk(0) }},
	{"nearly full disk", disk, true, nil, func(s strike) { s.fillDisk(int64(s.size*s.size) * 32) }},
	{"outage", software, false, several, strike.crashAll},
	{"lost disk", other, false, redundant, func(s strike) { s.loseData(func() { s.raise(&s.down, s.wipe) }) }},
	{"damaged log", other, false, redundant, func(s strike) { s.loseData(func() { s.raise(&s.down, s.damageLog) }) }},
	{"damaged memory", other, false, redundant, func(s strike) { s.loseData(s.damage) }},
	{"killed clients", other, false, nil, func(s strike) { s.operate("CLIENT", "KILL", "TYPE", "normal") }},
	{"paused clients", other, false, nil, strike.pauseClients},
	{"required replicas", other, false, redundant, func(s strike) { s.configure("min-replicas-to-write", strconv.Itoa(s.w.plan.Nodes-1), "0") }},
	{"new libraries", other, false, nil, strike.loadLibraries},
	{"snapshot", operator, false, nil, strike.snapshots},
	{"failover", operator, false, func(t Topology) bool { return t.Nodes > 1 }, strike.failOver},
	{"migration", operator, false, func(t Topology) bool { return !t.Witness }, strike.migrate},
	{"promoted witness", operator, false, func(t Topology) bool { return t.Witness }, strike.promoteWitness},
	{"replacement", other, false, func(t Topology) bool { return t.Nodes == 3 && !t.Witness }, strike.replace},
}

// inject runs a fault on a machine until ctx ends.
func (w *world) inject(ctx context.Context, f Fault, m *machine) {
	w.note("%s of %s begins (size %d)", f.Kind, m.name, f.Size)
	w.faults.Add(1)
	defer func() { w.healed.Store(time.Now().UnixNano()); w.faults.Add(-1) }()
	all := slices.Concat(kinds, recoveryKinds)
	all[slices.IndexFunc(all, func(k kind) bool { return k.name == f.Kind })].run(strike{ctx, m, w, f.Size})
	w.note("%s of %s ends", f.Kind, m.name)
}

// target returns the machine that a fault hits now.
func (w *world) target(f Fault, candidates []*machine) *machine {
	target, term := candidates[f.Node%len(candidates)], uint64(0)
	if newest := w.newestMap(primaryRegion); f.Target == aPrimary && newest != nil && len(newest.Groups) > 0 {
		ids := newest.GroupIDs()
		for _, m := range w.in(primaryRegion) {
			if n := m.node(); n != nil {
				if g := n.Groups()[ids[f.Node%len(ids)]]; g != nil && g.Serving() > term {
					target, term = m, g.Serving()
				}
			}
		}
	}
	return target
}

// raise increments one of the machine's counts of faults, calls begin, and waits for the end.
func (s strike) raise(count *atomic.Int32, begin func()) {
	count.Add(1)
	defer count.Add(-1)
	begin()
	<-s.Done()
}

func (s strike) shutDown() {
	if p := s.current.Load(); p != nil {
		p.Stop()
	}
}

// crashAll kills all servers of the machine's region at once.
func (s strike) crashAll() {
	for _, m := range s.w.in(s.region) {
		m.down.Add(1)
		defer m.down.Add(-1)
		m.kill()
	}
	<-s.Done()
}

// loseData runs a fault that takes the machine's data, unless another has done so.
func (s strike) loseData(fault func()) {
	if s.region == primaryRegion && !s.w.loses.Swap(true) {
		fault()
	}
}

// ballastKey is the key that damage alters. Only the comparison of replicas can notice that.
const ballastKey = "{a}ballast"

func (s strike) damage() {
	if n := s.node(); n != nil {
		for id, g := range n.Groups() {
			if s.w.damaged.Load() == 0 && g.Comparison.Damage(0, []byte(ballastKey)) {
				s.w.damaged.Store(id)
			}
		}
	}
}

// damageLog kills the server, and flips a bit in the written part of its log.
func (s strike) damageLog() {
	s.kill()
	s.w.exclusively(func() { flipBit(s.dir, "log/*.log", s.size) })
}

func (s strike) fillDisk(leaving int64) {
	s.left.Store(leaving)
	s.raise(&s.full, func() { s.filled.Store(time.Now().UnixNano()) })
}

func (s strike) slowDisk() {
	s.delayDisks(time.Duration(s.size*s.size)*time.Microsecond, s.machine) // Up to a second.
}

func (s strike) delayDisks(delay time.Duration, machines ...*machine) {
	for _, m := range machines {
		m.slow.Add(int64(delay))
		defer m.slow.Add(-int64(delay))
	}
	<-s.Done()
}

func (s strike) peers() []*machine {
	return slices.DeleteFunc(s.w.in(primaryRegion, secondaryRegion), func(m *machine) bool { return m == s.machine })
}

// links returns the directed links from the machine to its peers, those to it, or both.
func (s strike) links(outgoing, incoming bool) (links [][2]string) {
	for _, peer := range s.peers() {
		if outgoing {
			links = append(links, [2]string{s.name, peer.name})
		}
		if incoming {
			links = append(links, [2]string{peer.name, s.name})
		}
	}
	return links
}

// oneLink returns one or both directions of the link to one peer.
func (s strike) oneLink() [][2]string {
	return s.links(true, true)[s.size%len(s.peers())*2:][:1+s.size/500]
}

// cut cuts links until the fault ends. It then heals them, even if another fault has cut them too.
func (s strike) cut(links [][2]string) {
	for _, l := range links {
		s.w.net.Cut(l[0], l[1])
		defer s.w.net.Heal(l[0], l[1])
	}
	<-s.Done()
}

// resetConnections repeatedly breaks the connections to one peer, as a firewall that loses its state does.
func (s strike) resetConnections() {
	for again := true; again; again = retry.Sleep(s, time.Duration(300+3*s.size)*time.Millisecond) {
		s.w.net.Reset(s.name, s.peers()[s.size%len(s.peers())].name)
	}
}

func (s strike) flap() {
	period := time.Duration(50+3*s.size) * time.Millisecond
	for again := true; again; again = retry.Sleep(s, period) {
		down, cancel := context.WithTimeout(s, period)
		strike{down, s.machine, s.w, s.size}.cut(s.links(true, true))
		cancel()
	}
}

// degrade applies a setting to the machine's outgoing links, or to all of its links.
func (s strike) degrade(set func(from, to string, value int), value int) {
	for _, l := range s.links(true, s.size%2 == 0) {
		set(l[0], l[1], value)
		defer set(l[0], l[1], 0)
	}
	<-s.Done()
}

// bandwidth returns the bytes per second of a slow link.
func bandwidth(size int) int { return int(500 * math.Pow(100, float64(size)/1000)) }

// limitBandwidth usually shrinks the buffers too, as TCP does, so that senders see their progress.
func (s strike) limitBandwidth() {
	s.degrade(func(from, to string, rate int) {
		if s.w.net.SetBandwidth(from, to, rate); s.size%4 != 3 {
			s.w.net.SetBuffer(from, to, rate/2)
		}
	}, bandwidth(s.size))
}

// operate sends an operator's command. Other faults may make the server refuse it.
func (s strike) operate(args ...string) {
	s.w.note("%.40q at %s: %v", args, s.name, s.w.ask(s.machine, args...))
}

// configure sets a directive until the fault ends.
func (s strike) configure(name, value, usual string) {
	if s.region != primaryRegion {
		return
	}
	s.operate("CONFIG", "SET", name, value)
	<-s.Done()
	for _, m := range s.w.members(primaryRegion) { // In cluster mode, each node has its own settings.
		s.w.note("%s is reset at %s: %v", name, m.name, await(convergenceBound, func() error {
			if !slices.Contains(s.w.members(primaryRegion), m) {
				return nil
			}
			return s.w.ask(m, "CONFIG", "SET", name, usual)
		}))
	}
}

func (s strike) pauseClients() {
	s.operate("CLIENT", "PAUSE", strconv.Itoa(1+3*s.size), []string{"WRITE", "ALL"}[s.size%2])
	time.Sleep(time.Duration(3*s.size) * time.Millisecond)
}

// migrate changes the number of shards, and sometimes cancels that halfway.
func (s strike) migrate() {
	s.operate("CLUSTER", "MIGRATION", "SHARDS", strconv.Itoa(1+s.size%4))
	if s.size < 300 && retry.Sleep(s, time.Duration(s.size)*time.Millisecond) {
		s.operate("CLUSTER", "MIGRATION", "CANCEL", "ALL")
	}
}

// promoteWitness makes the witness a full replica until the fault ends.
func (s strike) promoteWitness() {
	s.machine = s.w.in(primaryRegion)[s.w.plan.Nodes-1]
	s.operate("CONFIG", "SET", "quorate-witness", "no")
	<-s.Done()
	s.operate("CONFIG", "SET", "quorate-witness", "yes")
}

func (s strike) snapshots() {
	for again := true; again; again = retry.Sleep(s, time.Second) {
		s.operate([]string{"BGREWRITEAOF", "BGSAVE"}[s.size%2])
	}
}

// loadLibraries keeps replacing a function library. All shards must end with the same.
func (s strike) loadLibraries() {
	pause := time.Second
	if s.w.plan.Certain { // A change must often meet the short failover.
		pause /= 20
	}
	for again := true; again; again = retry.Sleep(s, pause) {
		err := s.w.ask(s.machine, "FUNCTION", "LOAD", "REPLACE",
			fmt.Sprintf("#!lua name=changing\nredis.register_function('changing', function() return %d end)", time.Now().UnixMilli()))
		if s.w.note("FUNCTION LOAD at %s: %v", s.name, err); err != nil && s.w.plan.Certain && strings.Contains(err.Error(), "-UNCERTAIN") {
			s.w.report(&mixed.Finding{Kind: "unknown outcome", Subject: "FUNCTION LOAD", Detail: err.Error()})
		}
	}
}

func (s strike) failOver() {
	if s.w.plan.Cluster {
		s.operate("CLUSTER", "FAILOVER")
	} else {
		s.operate("FAILOVER")
	}
}

// replace adds a fourth machine. When the fault ends, it removes its own, if the new one has joined.
func (s strike) replace() {
	w := s.w
	var added *machine
	w.exclusively(func() {
		if s.region == primaryRegion && !w.loses.Swap(true) {
			added = w.add(primaryRegion)
		}
	})
	if added == nil {
		return
	}
	if retry.Sleep(s, time.Second); w.plan.Cluster {
		s.operate("CLUSTER", "MEET", added.name, "6379")
	}
	<-s.Done()
	if n := s.node(); n != nil && slices.Contains(w.members(primaryRegion), added) {
		strike{s, s.peers()[0], w, 0}.operate("CLUSTER", "FORGET", n.ID())
	}
}
