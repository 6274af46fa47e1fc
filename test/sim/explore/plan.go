package explore

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
)

// Plan describes one run.
type Plan struct {
	Seed uint64
	Topology
	mixed.Settings
	Features mixed.Features
	Rounds   int // The servers must converge after the faults of each.
	Faults   []Fault
	Drill    bool   // See drill.go.
	Certain  bool   // See NewFailovers.
	Orderly  bool   // Likewise.
	Lasting  *Fault // It starts when the others end, and is in force while progress is checked.

	// Replay is how long a restarted node needs to replay the log of the last shard.
	Replay time.Duration

	Outages []Fault // They follow the rounds one at a time, while leases are held.
}

// Topology describes the servers.
type Topology struct {
	Nodes, Shards int
	Cluster       bool
	Witness       bool          // The last node is one.
	Replicas      bool          // All nodes but the first are read-only replicas.
	Distant       bool          // The last node of the primary region is far from all others.
	Secondary     int           // The number of nodes in a secondary region.
	Link, Disk    time.Duration // The usual time for a packet, and for a write.
}

const (
	faultPeriod = 40 * time.Second // The virtual time in which the faults of a single round start.
	stormRounds = 15
	quietPeriod = 4 * time.Second // The length of a storm's round without faults.

	distantLink = 50 * time.Millisecond // In each direction.

	overlappingLink = 300 * time.Microsecond // Just slow enough that a primary has several entries in flight.
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// NewPlan returns the plan for a seed.
func NewPlan(seed uint64) *Plan {
	// Settings and features have their own streams, so that adding one does not change the faults
	// of a seed.
	stream := func(n uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, n)) }
	r := stream(0)
	p := &Plan{Seed: seed, Rounds: 1, Topology: drawTopology(r), Features: mixed.DrawFeatures(stream(2))}
	p.Settings = mixed.DrawSettings(stream(1), p.Cluster)
	if !p.Has(rules.OrderedUnits) { // Before, several shards did not keep the order of a pipeline.
		p.Shards = 1
	}
	if r.IntN(4) == 0 && len(p.Knobs) == 0 {
		p.Features.LargestValue = 100_000
	}
	if len(p.Knobs) > 0 { // They multiply the round trips and syncs of a command, which must not overload the servers.
		p.Link, p.Disk = min(p.Link, overlappingLink), min(p.Disk, overlappingLink)
	}
	if r.IntN(3) == 0 && !p.Default() { // Nodes are then marked as failed before most faults end.
		p.Set("cluster-node-timeout", "3000")
	}
	switch style := r.IntN(10); {
	case style < 5 && p.Nodes == 3 && p.Secondary == 0:
		p.drawStorm(r)
	case style < 8:
		p.drawFaults(r)
	}
	// With low limits, a cross-shard transaction or a long reply takes hundreds of round trips, and
	// clients of a distant node would time out.
	p.Distant = p.Distant && len(p.Knobs) == 0
	if p.sharded() {
		p.widenReorderBuffer()
	}
	p.Features = p.deployment().Limit(p.Features)
	if p.Has(rules.Leases) {
		p.Outages = drawOutages(stream(3), p.Topology)
	}
	return p
}

// widenReorderBuffer raises a lowered limit of the regions' reorder buffers to the top of its
// range. A stream with a full buffer waits for a second. If a single write fills it, each
// cross-shard transaction takes that long, and the secondary region falls minutes behind.
func (p *Plan) widenReorderBuffer() {
	r := knob.Ranges[knob.RegionHeld]
	if i := slices.IndexFunc(p.Knobs, func(k string) bool { return strings.HasPrefix(k, r.Name+"=") }); i >= 0 {
		p.Knobs[i] = fmt.Sprintf("%s=%d", r.Name, r.Most)
	}
}

func (p *Plan) deployment() mixed.Deployment {
	return mixed.Deployment{Settings: p.Settings, Sharded: p.sharded(), Migrates: p.has("migration"),
		Cluster: p.Cluster, Replicas: p.Replicas, Regions: p.Secondary > 0, Distant: p.Distant}
}

// has reports whether a kind of fault occurs in the rounds.
func (p *Plan) has(kind string) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == kind })
}

// quiet reports whether a round has no faults.
func (p *Plan) quiet(round int) bool {
	return !slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Round == round })
}

// sharded reports whether the servers have several shards at some time.
func (p *Plan) sharded() bool {
	return p.Shards > 1 || p.Cluster || p.has("migration")
}

func drawTopology(r *rand.Rand) Topology {
	t := Topology{Nodes: pick(r, 1, 3, 3, 3, 3, 3, 3, 5), Shards: pick(r, 1, 1, 2, 4, 4),
		Link: pick[time.Duration](r, 50, 50, 1000, 5000) * time.Microsecond, Disk: pick[time.Duration](r, 100, 1000, 5000) * time.Microsecond}
	switch r.IntN(8) {
	case 0: // With four shards, a node leads two of them from the start.
		t.Cluster, t.Nodes = true, 3
	case 1:
		t.Witness, t.Nodes, t.Shards = true, 3, 1
	case 2:
		t.Secondary, t.Nodes = pick(r, 1, 3), min(t.Nodes, 3)
	case 3:
		t.Replicas, t.Nodes = true, 3
	}
	t.Distant = r.IntN(5) == 0 && t.Nodes > 1
	return t
}

// kindsFor returns the names of the kinds of fault that apply to the topology and pass a test.
func (p *Plan) kindsFor(test func(kind) bool) (names []string) {
	for _, k := range kinds {
		if (k.applies == nil || k.applies(p.Topology)) && (k.name != "migration" || p.Has(rules.OrderedUnits)) && test(k) {
			names = append(names, k.name)
		}
	}
	return names
}

func drawFault(r *rand.Rand, kinds []string) Fault {
	return Fault{Kind: pick(r, kinds...), Target: pick(r, anyNode, aPrimary, aPrimary, aVictim, aVictim), Node: r.IntN(60), Size: r.IntN(1000)}
}

// between returns a whole number of milliseconds.
func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(r.Int64N(int64(most-least)))).Round(time.Millisecond)
}

// drawFaults enables a random subset of the kinds, and schedules one round of faults that often overlap.
func (p *Plan) drawFaults(r *rand.Rand) {
	enabled := p.kindsFor(func(kind) bool { return r.IntN(3) == 0 })
	for n := 3 + r.IntN(14); n > 0 && len(enabled) > 0; n-- {
		f := drawFault(r, enabled)
		f.At, f.For = between(r, 0, faultPeriod), pick[time.Duration](r, 1, 3, 6, 16)*between(r, time.Second/2, 3*time.Second/2)
		if len(p.Faults) > 0 && r.IntN(3) == 0 { // Hit a node while it recovers from the previous fault.
			last := p.Faults[len(p.Faults)-1]
			f.At = min(last.At+last.For+between(r, -time.Second, time.Second), faultPeriod)
		}
		p.Faults = append(p.Faults, f)
	}
	slices.SortStableFunc(p.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	if p.Nodes >= 3 && r.IntN(3) > 0 {
		p.Lasting = new(drawFault(r, p.kindsFor(func(k kind) bool { return k.failure })))
	}
}

// drawStorm schedules many short rounds. The workloads are light, so a storm tries far more
// combinations than other plans do. Some rounds have no faults, because recovery copies whole
// replicas and slots, and thus repairs what ordinary replication may have got wrong.
func (p *Plan) drawStorm(r *rand.Rand) {
	p.Rounds, p.Shards, p.Features.Documents = stormRounds, min(p.Shards, pick(r, 1, 1, 2)), false
	if !p.Default() { // The faults are short, and should still cause elections.
		p.Set("cluster-node-timeout", "1000")
	}
	// Unless all limits keep their production values, lower most. A round writes too little to reach the others.
	for lowered := len(p.Knobs) > 0; lowered && len(p.Knobs) < len(knob.Ranges)*3/5; {
		p.Knobs = knob.Draw(r.IntN)
	}
	if len(p.Knobs) == 0 { // Each crash copies the large segments of the log.
		p.Rounds /= 3
	}
	for round := range p.Rounds {
		if r.IntN(5) == 0 {
			continue
		}
		for _, f := range pick(r, p.drawPileUp, p.drawChase, p.drawChase)(r) {
			f.Round = round
			p.Faults = append(p.Faults, f)
		}
	}
}

// drawIn returns a fault in one of the layers.
func (p *Plan) drawIn(r *rand.Rand, layers ...layer) Fault {
	l := pick(r, layers...)
	kinds := p.kindsFor(func(k kind) bool { return k.layer == l })
	if l == operator { // A run has one kind of action, because migration would slow down every storm.
		kinds = kinds[p.Seed%uint64(len(kinds)):][:1]
	}
	return drawFault(r, kinds)
}

// drawPileUp returns a fault in each of several layers, in random order. Most of them overlap.
func (p *Plan) drawPileUp(r *rand.Rand) (faults []Fault) {
	layers := []layer{network, disk, software, operator}
	layers = append(layers, pick(r, layers...))[:3+r.IntN(3)]
	var at time.Duration
	for _, i := range r.Perm(len(layers)) {
		f := p.drawIn(r, layers[i])
		f.At, f.For = at, between(r, time.Second/2, 5*time.Second)
		faults, at = append(faults, f), at+between(r, time.Millisecond, 2*time.Second)
	}
	return faults
}

// drawChase hits the successive primaries of one shard. Each victim meets a second fault before the
// first has ended, so it is still recovering when its successor fails and the shard needs it.
func (p *Plan) drawChase(r *rand.Rand) (faults []Fault) {
	var at time.Duration
	shard := r.IntN(60)
	for range 2 + r.IntN(3) {
		first, second := p.drawIn(r, network, network, network, software, disk), p.drawIn(r, disk, disk, disk, operator, operator, network, software)
		first.Target, first.Node, first.At, first.For = aPrimary, shard, at, between(r, 2*time.Second, 4*time.Second)
		second.Target, second.At, second.For = lastVictim, at+between(r, time.Second/4, 3*time.Second/2), between(r, 2*time.Second, 6*time.Second)
		faults, at = append(faults, first, second), at+first.For+between(r, -time.Second/2, time.Second/2)
	}
	return faults
}

// healthy reports whether clients must see no refusal and no unknown outcome up to the end of a
// round.
func (p *Plan) healthy(round int) bool {
	return p.Lasting == nil && !slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return f.Round <= round && f.Kind != "snapshot" && f.Kind != "new libraries"
	})
}

func (p *Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d\n  topology: %+v\n  features: %+v\n  settings: %v\n", p.Seed, p.Topology, p.Features, p.Settings)
	if p.Replay > 0 {
		fmt.Fprintf(&b, "  replay: %v\n", p.Replay)
	}
	for _, f := range p.Faults {
		fmt.Fprintf(&b, "  in round %d at %v for %v: %v\n", f.Round, f.At, f.For, f)
	}
	if p.Lasting != nil {
		fmt.Fprintf(&b, "  lasting: %v\n", *p.Lasting)
	}
	for _, f := range p.Outages {
		fmt.Fprintf(&b, "  with leases for %v: %v\n", f.For, f)
	}
	return b.String()
}

// reductions returns simpler plans, with the largest reductions first.
func (p *Plan) reductions() (all []*Plan) {
	add := func(edit func(*Plan)) {
		simpler := *p
		edit(&simpler)
		all = append(all, &simpler)
	}
	if p.Lasting != nil {
		add(func(q *Plan) { q.Lasting = nil })
	}
	for size := max(len(p.Faults), len(p.Knobs)); size > 0; size /= 2 {
		for at := 0; at+size <= len(p.Faults); at += size {
			add(func(q *Plan) { q.Faults = slices.Delete(slices.Clone(p.Faults), at, at+size) })
		}
		for at := 0; at+size <= len(p.Knobs); at += size {
			add(func(q *Plan) { q.Knobs = slices.Delete(slices.Clone(p.Knobs), at, at+size) })
		}
	}
	return all
}
