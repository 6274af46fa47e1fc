package explore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// Result is the outcome of a run.
type Result struct {
	Findings []*mixed.Finding
	Timeline []string
	Units    [3]int // See mixed.Counts.
	Leaked   bool   // Goroutines remain, so the simulation cannot end normally.
}

const (
	programs = 90

	// progressBound is the time within which a healthy majority must accept writes.
	progressBound = time.Minute
	// answerBound is the time after the last fault within which a waiting client must get some reply.
	answerBound = 30 * time.Second
	// convergenceBound is the time within which healthy nodes must converge.
	convergenceBound = 3 * time.Minute
)

// Run executes a plan, with its files in dir. It must be called in a synctest bubble, in a process
// that has the plan's knobs.
func Run(p *Plan, dir string) Result {
	// A server's probes of client ports name no host, so they would ignore the network's faults.
	// They find nobody instead.
	simulated.Route(simnet.New(p.Seed).Host(clientHost))
	running, stop := context.WithCancel(context.Background())
	w := &world{site: &site{plan: p, dir: dir, net: simnet.New(p.Seed), running: running, turn: make(chan struct{}, 1)},
		stirs: make(chan struct{})}
	if err := w.start(); err != nil {
		w.report(&mixed.Finding{Kind: "the servers do not start", Detail: err.Error()})
	} else if p.Drill {
		w.drill()
	} else {
		w.test()
	}
	w.note("stopping")
	stop()
	stopped := make(chan struct{})
	go func() { w.processes.Wait(); close(stopped) }() // If it does not end, it is among the leaks.
	select {
	case <-stopped:
	case <-time.After(convergenceBound):
	}
	for _, stack := range leaks() {
		if w.result.Leaked = true; !abandonedTransfer.MatchString(stack) {
			w.report(&mixed.Finding{Kind: "a goroutine remains", Detail: stack})
		}
	}
	w.result.Findings = distinct(w.result.Findings)
	return w.result
}

// distinct returns the first finding of each kind and known fault.
func distinct(findings []*mixed.Finding) []*mixed.Finding {
	seen := map[string]int{}
	return slices.DeleteFunc(findings, func(f *mixed.Finding) bool {
		name := f.Kind + f.Known()
		seen[name]++
		return seen[name] > 1
	})
}

func (w *world) regions() []int {
	return []int{primaryRegion, secondaryRegion}[:1+min(w.plan.Secondary, 1)]
}

// start returns when all servers accept writes.
func (w *world) start() error {
	for _, region := range append(w.regions(), oracleRegion) {
		for range w.size(region) {
			w.add(region)
		}
	}
	for _, m := range w.in(primaryRegion, secondaryRegion, oracleRegion) {
		if err := await(convergenceBound, func() error { return w.write(m) }); err != nil {
			return err
		}
	}
	time.Sleep(10 * time.Second) // Primaries move to their preferred nodes.
	if err := w.checkLevel(); err != nil {
		return err
	}
	for _, region := range []int{primaryRegion, oracleRegion} {
		if err := w.server(region).SetUp(w.plan.Features); err != nil {
			return err
		}
	}
	if err := w.ask(w.in(primaryRegion)[0], "SET", ballastKey, "a value that no client reads"); err != nil {
		return err
	}
	return await(convergenceBound, func() error { return w.converged(primaryRegion) })
}

// checkLevel returns an error unless the servers run at the feature level of the plan.
func (w *world) checkLevel() error {
	for _, m := range w.in(primaryRegion, secondaryRegion, oracleRegion) {
		if got, want := m.node().Level(), cmp.Or(w.plan.Level, rules.Newest); got != want {
			return fmt.Errorf("%s has feature level %d instead of %d", m.name, got, want)
		}
	}
	return nil
}

// write writes a key in each shard through a machine. A read-only replica must read it instead.
func (w *world) write(m *machine) error {
	for _, tag := range []string{"{a}", "{b}", "{c}", "{d}"} {
		_, err := w.askPrimary(m, "SET", tag+"probe", strings.Repeat("x", 2*min(w.plan.Features.LargestValue, 10_000)))
		if err == nil && w.plan.Replicas {
			err = w.ask(m, "STRLEN", tag+"probe")
		}
		if err != nil {
			return fmt.Errorf("%sprobe at %s: %w", tag, m.name, err)
		}
	}
	return nil
}

// workload is the clients of a run.
type workload struct {
	*mixed.Workloads
	histories [programs]*mixed.History
	programs  sync.WaitGroup
}

func (w *world) test() {
	load := &workload{Workloads: mixed.NewWorkloads(w.plan.Features, w.report)}
	converged := true
	for round := 0; round < w.plan.Rounds && converged; round++ {
		active, stop := context.WithCancel(context.Background())
		w.startClients(active, load, round)
		w.injectAll(round)
		stop()
		if w.plan.Lasting != nil {
			w.checkProgress(*w.plan.Lasting)
		}
		load.Wait()
		load.programs.Wait()
		converged = w.awaitConvergence() && w.compareData()
		if converged && w.plan.Cluster {
			mixed.CheckNodes(w.server(primaryRegion), w.report)
		}
	}
	histories := slices.DeleteFunc(load.histories[:], func(h *mixed.History) bool { return h == nil })
	w.result.Units = mixed.Counts(histories)
	if converged {
		w.checkHistories(load, histories)
		if err := await(convergenceBound, w.requestsEnded); err != nil {
			w.report(&mixed.Finding{Kind: "a request outlives its client", Detail: err.Error()})
		}
		w.checkLeases()
	}
}

// awaitConvergence reports whether all regions converge and then accept writes at every node.
func (w *world) awaitConvergence() bool {
	for _, region := range w.regions() {
		ok := w.require(notConverged, region, convergenceBound, func() error { return w.converged(region) })
		for _, m := range w.members(region) {
			ok = ok && w.require(notConverged, region, progressBound, func() error { return w.write(m) })
		}
		if !ok {
			return false
		}
	}
	w.note("converged")
	return true
}

const notConverged = "healthy nodes do not converge"

// compareData reports whether all replicas and regions come to have the same keys, values and
// expiry times. The clients must have stopped.
func (w *world) compareData() bool {
	slowly := func(compare func() error) func() error { // Each attempt reads all data.
		return func() error {
			time.Sleep(time.Second)
			return compare()
		}
	}
	for _, region := range w.regions() {
		if !w.require("replicas have different data", region, w.repairBound(), slowly(func() error {
			// The comparisons of the servers add entries, which must not hide a lasting difference.
			if err := await(time.Second, func() error { return w.converged(region) }); err != nil {
				return err
			}
			return w.compareReplicas(region)
		})) {
			return false
		}
	}
	return w.plan.Secondary == 0 || w.require("the secondary region differs", secondaryRegion, progressBound, slowly(w.compareRegions))
}

// require reports a finding unless try succeeds within the limit. It returns whether the run can go
// on, which it also does after a known fault.
func (w *world) require(kind string, region int, limit time.Duration, try func() error) bool {
	err := await(limit, try)
	if err == nil {
		return true
	}
	f := &mixed.Finding{Kind: kind, Subject: fmt.Sprint("region ", region), Detail: err.Error(), Context: commonestStack()}
	w.report(f)
	return f.Known() != ""
}

// repairBound is the time within which idle replicas must have the same data.
func (w *world) repairBound() time.Duration {
	if w.damaged.Load() != 0 {
		return convergenceBound
	}
	return 15 * time.Second
}

// startClients starts the workloads and the programs of a round, which run until ctx ends.
func (w *world) startClients(ctx context.Context, load *workload, round int) {
	servers := map[int]*mixed.Server{}
	for _, region := range w.regions() {
		s := w.server(region)
		s.Healthy, s.Moving = w.plan.healthy(round), !w.plan.healthy(round)
		s.Certain, s.Orderly = w.plan.Certain, w.plan.Orderly
		if w.plan.Rounds == 1 {
			s.LongWait = replyTimeout * 3 / 4
		}
		if s.Secondary && knob.RegionHeld.In(w.plan.Knobs) {
			s.Healthy = false // Documented: a region with a full buffer may show a part of a transaction.
		}
		s.Pause, s.Recovered, servers[region] = 600*time.Millisecond, w.recovered, s
		load.Start(ctx, s, 400*time.Millisecond)
	}
	s := servers[primaryRegion]
	load.programs.Go(func() {
		for i := round; i < programs; i += w.plan.Rounds {
			select {
			case <-ctx.Done():
				return
			case <-w.stirs:
			case <-time.After(time.Duration(rand.IntN(2)) * faultPeriod * 2 / programs * time.Duration(1+min(len(w.plan.Faults), 6)/4)):
			}
			program := mixed.Generate(w.plan.Seed, i, w.plan.Features)
			load.programs.Go(func() { load.histories[i] = mixed.Run(s, program) })
		}
	})
}

// injectAll runs the faults of a round, and returns when all have ended.
func (w *world) injectAll(round int) {
	var faults sync.WaitGroup
	var victims []*machine // Guarded by w.turn.
	for _, f := range w.plan.Faults {
		if f.Round != round {
			continue
		}
		faults.Go(func() { // Waited for below.
			time.Sleep(f.At)
			w.stir()
			time.Sleep(rand.N(20 * (w.plan.Link + w.plan.Disk))) // The fault then meets commands in flight.
			victim := w.target(f, w.in(primaryRegion, secondaryRegion))
			w.exclusively(func() {
				if f.Target == aVictim && len(victims) > 0 {
					victim = victims[f.Node%len(victims)]
				} else if f.Target == lastVictim && len(victims) > 0 {
					victim = victims[len(victims)-1]
				}
				victims = append(victims, victim)
			})
			ctx, cancel := context.WithTimeout(context.Background(), f.For)
			defer cancel()
			w.inject(ctx, f, victim)
		})
	}
	if w.plan.Rounds == 1 {
		time.Sleep(faultPeriod)
	} else if w.plan.quiet(round) {
		time.Sleep(quietPeriod)
	}
	faults.Wait()
}

// stir starts a few programs.
func (w *world) stir() {
	for range 3 {
		select {
		case w.stirs <- struct{}{}:
		case <-time.After(time.Millisecond):
		}
	}
}

// checkProgress breaks one node, and requires that the others accept writes, also in a secondary region.
func (w *world) checkProgress(f Fault) {
	if w.loses.Load() { // Until it votes again, a node that has lost data is broken too.
		if time.Sleep(progressBound / 4); !w.awaitConvergence() || !w.compareData() {
			return
		}
		time.Sleep(progressBound / 4) // A replica that has just been rebuilt does not vote at once.
	}
	broken := w.target(f, w.members(primaryRegion))
	ctx, heal := context.WithCancel(context.Background())
	var fault sync.WaitGroup
	fault.Go(func() { w.inject(ctx, f, broken) }) // Ends with heal.
	defer fault.Wait()
	defer heal()
	retry.Sleep(ctx, time.Second)
	deadline := time.Now().Add(progressBound)
	const marker = "<once>"
	size := 256 << (w.plan.Seed % 11)
	if f.Kind == "low bandwidth" { // The transfer must fit into progressBound.
		size = bandwidth(f.Size) * int(1+w.plan.Seed%17)
	}
	large, repetitions := marker+strings.Repeat("x", size), w.countTransfers(broken, marker)
	fault.Go(func() { // It ends within replyTimeout. Only the writes after it must succeed.
		w.note("a write of %d bytes: %v", len(large), w.ask(broken, "SET", "{b}large", large))
	})
	for _, m := range append(w.members(primaryRegion), w.members(secondaryRegion)...) {
		// Either end of a cut link can count as the broken node.
		if m == broken || f.Kind == "cut link" && slices.Contains(strike{machine: broken, w: w, size: f.Size}.oneLink()[0][:], m.name) {
			continue
		}
		if err := await(time.Until(deadline), func() error { return w.write(m) }); err != nil {
			w.report(&mixed.Finding{Kind: "a healthy majority makes no progress", Subject: f.Kind,
				Detail: fmt.Sprintf("%s is broken: %v", broken.name, err), Context: broken.role() + repetitions()})
			return
		}
	}
}

// countTransfers watches for a marker in what a node sends to the other replicas. The result describes
// a transfer that has started three times or more, if there is one.
func (w *world) countTransfers(from *machine, marker string) (describe func() string) {
	members := w.members(primaryRegion)
	counts := make([]atomic.Int64, len(members))
	for i, to := range members {
		w.net.Tap(from.name, to.name, func(b []byte) { counts[i].Add(int64(bytes.Count(b, []byte(marker)))) })
	}
	return func() string {
		for i, to := range members {
			if n := counts[i].Load(); n >= 3 {
				return fmt.Sprintf("it has sent one value %d times to %s\n", n, to.name)
			}
		}
		return ""
	}
}

// checkHistories compares what the clients saw with the oracle, and the regions with each other.
func (w *world) checkHistories(load *workload, histories []*mixed.History) {
	s, oracle := w.server(primaryRegion), w.server(oracleRegion)
	s.Healthy, s.Moving = true, true
	load.Finish(s)
	for _, h := range histories {
		if w.plan.Secondary > 0 {
			w.compareReads(h)
		}
	}
	mixed.CheckAll(histories, s, func(*mixed.Program) *mixed.Server { return oracle }, w.report)
}

// compareReads requires that clients of the secondary region can read a program's data.
func (w *world) compareReads(h *mixed.History) {
	err := await(10*time.Second, func() error {
		want, err := w.server(primaryRegion).Data(h.Program)
		if err != nil {
			return err
		}
		got, err := w.server(secondaryRegion).Data(h.Program)
		if f := mixed.CompareData(got, want); f != nil && err == nil {
			return fmt.Errorf("%s: %s", f.Subject, f.Detail)
		}
		return err
	})
	if err != nil {
		w.report(&mixed.Finding{Kind: "the secondary region differs", Detail: err.Error(), Context: h.String()})
	}
}
