package conversation

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/wire"
)

var (
	mixedSeedFlag  = flag.Uint64("mixed.seed", 0, "seed of the first run; without it and -mixed.time, the fixed seeds run")
	mixedCountFlag = flag.Int("mixed.n", len(topologies), "number of runs")
	mixedTimeFlag  = flag.Duration("mixed.time", 0, "run new seeds for this long instead")
)

// fixedMixedSeeds have all topologies. The last one migrates with the production
// limits, because low ones need more processor time than other tests leave.
var fixedMixedSeeds = []uint64{15, 16, 17, 18, 134}

const (
	mixedPrograms = 200 // In one run.
	mixedAtOnce   = 4
	mixedTime     = 10 * time.Second // No program starts later, so that a stalled server does not take all the time.
)

var mixedDatabases = []string{"--databases", strconv.Itoa(mixed.Databases(mixedPrograms))}

// TestEveryCommand fails for a command that mixed/commands.txt does not mention.
func TestEveryCommand(t *testing.T) {
	addr := topologies[0].start(t, nil).addrs[0]
	list, err := wire.Once(t.Context(), addr, replyTimeout, "COMMAND", "LIST")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, name := range list.Elems {
		names = append(names, strings.ToUpper(string(name.Str)))
	}
	for _, problem := range mixed.CheckCommands(names) {
		t.Error(problem)
	}
}

// TestMixed runs the programs and workloads of package mixed on real processes without faults. A seed
// selects the topology, the limits, the features and the programs of a run.
func TestMixed(t *testing.T) {
	valkey := startOracle(t, *oracleFlag, mixedDatabases...)
	seed, start := *mixedSeedFlag, time.Now()
	if *mixedSeedFlag == 0 && *mixedTimeFlag > 0 {
		seed = firstSeed(t)
	}
	var tally mixed.Tally
	runs := 0
	for ; *mixedTimeFlag == 0 && runs < *mixedCountFlag || time.Since(start) < *mixedTimeFlag; runs, seed = runs+1, seed+1 {
		if *mixedSeedFlag == 0 && *mixedTimeFlag == 0 {
			seed = fixedMixedSeeds[runs%len(fixedMixedSeeds)]
		}
		r := rand.New(rand.NewPCG(seed, 0))
		run := &mixedRun{seed: seed, top: topologies[seed%uint64(len(topologies))], features: mixed.DrawFeatures(r), knobs: knob.Draw(r.IntN)}
		run.features.SizeInCounters = run.features.SizeInCounters && run.top.shards > 1
		run.features.OneShard = run.top.shards <= 1 && !run.top.migrating && *previousFlag == 0
		run.features.Links = *previousFlag == 0
		if *previousFlag > 0 { // That release has no knobs, and some must be the same on all replicas.
			run.knobs = nil
		}
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) {
			units := run.execute(t, valkey)
			t.Logf("%s: %d units", run.top.name, units[0])
			for _, f := range tally.Add(seed, units, run.findings) {
				t.Errorf("after %v: %v\n%v", time.Since(start).Round(time.Second), f, run)
			}
		})
		if !passed && !*keepFlag {
			break
		}
	}
	t.Logf("%d runs in %v; %v", runs, time.Since(start).Round(time.Second), &tally)
	if answered, _ := tally.Totals(); answered == 0 {
		t.Error("no command was answered")
	}
}

// mixedRun is one seed of TestMixed.
type mixedRun struct {
	seed     uint64
	top      topology
	features mixed.Features
	knobs    []string

	mu       sync.Mutex
	findings []*mixed.Finding
}

func (r *mixedRun) String() string {
	return fmt.Sprintf("topology %s, features %+v\n%s=%s\nrepeat: make mixed MIXED_ARGS='-mixed.seed=%d -mixed.n=1 -mixed.time=0'",
		r.top.name, r.features, knob.Env, strings.Join(r.knobs, ","), r.seed)
}

func (r *mixedRun) report(f *mixed.Finding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.findings = append(r.findings, f)
}

// execute starts the servers, and runs and checks the programs. It returns mixed.Counts.
func (r *mixedRun) execute(t *testing.T, valkey *server) [3]int {
	portable := r.features // For every other program, and for the setup of Valkey.
	portable.Portable, portable.Documents, portable.NoSwaps = true, false, r.features.Documents
	s := setUp(t, r.top.start(t, r.knobs, mixedDatabases...), r.features)
	single := setUp(t, topologies[0].start(t, r.knobs, mixedDatabases...), r.features)
	foreign := setUp(t, valkey, portable)
	s.Sharded, s.Moving, foreign.Foreign = r.top.shards > 1, r.top.migrating, true
	s.SmallBacklog = knob.CaptureBacklog.In(r.knobs)

	ctx, stop := context.WithCancel(t.Context())
	load := mixed.NewWorkloads(r.features, r.report)
	pause := 50 * time.Millisecond
	if s.Sharded && len(r.knobs) > 0 { // Each cross-shard command then takes many entries, and must not overload the servers.
		pause *= 4
	}
	load.Start(ctx, s, pause)
	histories := make([]*mixed.History, mixedPrograms)
	end := time.Now().Add(mixedTime)
	var clients sync.WaitGroup
	for first := range mixedAtOnce {
		clients.Go(func() { // Waited for below.
			for i := first; i < len(histories) && time.Now().Before(end); i += mixedAtOnce {
				features := []mixed.Features{r.features, portable}[i/mixedAtOnce%2]
				histories[i] = mixed.Run(s, mixed.Generate(r.seed, i, features))
			}
		})
	}
	clients.Wait()
	histories = slices.DeleteFunc(histories, func(h *mixed.History) bool { return h == nil })
	stop()
	load.Wait()
	load.Finish(s)
	mixed.CheckAll(histories, s, func(p *mixed.Program) *mixed.Server {
		if p.Portable() {
			return foreign
		}
		return single
	}, r.report)
	return mixed.Counts(histories)
}

// setUp prepares a server for programs with the given features.
func setUp(t *testing.T, s *server, f mixed.Features) *mixed.Server {
	t.Helper()
	m := &mixed.Server{Healthy: true, Addrs: func() []string { return slices.Clone(s.addrs) },
		Dial: func(addr string) (*wire.Conn, error) { return wire.Dial(t.Context(), addr, 4*replyTimeout) }}
	for _, command := range append([][]string{{"FLUSHALL"}}, f.Setup()...) {
		_, err := m.Ask(s.addrs[0], 0, command...)
		// A shard that gets another primary during a migration may miss the library at first.
		if command[0] == "FUNCTION" && err != nil && strings.Contains(err.Error(), "-UNCERTAIN") {
			_, err = m.Ask(s.addrs[0], 0, command...)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return m
}
