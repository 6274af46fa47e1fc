package conversation

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/wire"
)

var (
	mixedSeedFlag  = flag.Uint64("mixed.seed", 0, "seed of the first run; without it and -mixed.time, the fixed seeds run")
	mixedCountFlag = flag.Int("mixed.n", len(fixedMixedSeeds), "number of runs")
	mixedTimeFlag  = flag.Duration("mixed.time", 0, "run new seeds for this long instead")
)

// mixedTopologies have no entry node, because the programs connect to all nodes. None has a distant
// node, which needs network namespaces; test/sim/explore draws that.
var mixedTopologies = []topology{
	{name: "single", nodes: 1, shards: 1},
	{name: "three nodes", nodes: 3, shards: 1},
	{name: "shards", nodes: 3, shards: 4},
	{name: "migrating", nodes: 3, shards: 4, migrating: true},
	{name: "replicas", nodes: 3, shards: 1, replicas: true},
	{name: "replicas and shards", nodes: 3, shards: 4, replicas: true},
	{name: "cluster", nodes: 3, shards: 4, cluster: true}, // One node leads two shards.
}

// fixedMixedSeeds are the runs of CI. TestFixedMixedSeeds says what they must cover.
var fixedMixedSeeds = []uint64{7, 1, 23, 17, 4, 5, 34}

const (
	mixedPrograms = 100 // In one run.
	mixedAtOnce   = 4
	mixedTime     = 5 * time.Second // No program starts later, so that a stalled server does not take all the time.
)

// TestEveryCommand fails for a command that mixed/commands.txt does not mention.
func TestEveryCommand(t *testing.T) {
	addr := topologies[0].start(t, mixed.Settings{}).addrs[0]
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
// selects the topology, the settings, the features and the programs of a run.
func TestMixed(t *testing.T) {
	valkey := startOracle(t, *oracleFlag, mixed.Features{AllKeys: true}.Required(mixedPrograms, false)...)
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
		run := newMixedRun(seed)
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

// TestFixedMixedSeeds checks, without starting a server, that the fixed seeds cover each kind of
// draw.
func TestFixedMixedSeeds(t *testing.T) {
	draws := map[string]func(*mixedRun) bool{
		"default settings":      func(r *mixedRun) bool { return r.Default() },
		"low limits":            func(r *mixedRun) bool { return len(r.Knobs) > 0 },
		"a lower feature level": func(r *mixedRun) bool { return r.Level != 0 },
		"retried scripts":       func(r *mixedRun) bool { return r.top.name == "shards" && r.features.Scripts && r.features.Undeclared },
	}
	for _, top := range mixedTopologies {
		draws["the topology "+top.name] = func(r *mixedRun) bool { return r.top == top }
	}
	for name, has := range draws {
		if !slices.ContainsFunc(fixedMixedSeeds, func(seed uint64) bool { return has(newMixedRun(seed)) }) {
			t.Errorf("no fixed seed has %s", name)
		}
	}
	for _, seed := range fixedMixedSeeds {
		if r := newMixedRun(seed); r.Sharded && len(r.Knobs) > 0 {
			t.Errorf("seed %d has shards and low limits, which need more CPU time than a busy machine has", seed)
		}
	}
}

// mixedRun is one seed of TestMixed.
type mixedRun struct {
	seed     uint64
	top      topology
	features mixed.Features
	mixed.Deployment

	mu       sync.Mutex
	findings []*mixed.Finding
}

func newMixedRun(seed uint64) *mixedRun {
	r, top := rand.New(rand.NewPCG(seed, 0)), mixedTopologies[seed%uint64(len(mixedTopologies))]
	f := mixed.DrawFeatures(r)
	f.OneShard, f.Links = top.shards == 1 && *previousFlag == 0, !top.cluster && *previousFlag == 0
	d := mixed.Deployment{Settings: top.drawSettings(r), Sharded: top.shards > 1, Migrates: top.migrating,
		Cluster: top.cluster, Replicas: top.replicas}
	return &mixedRun{seed: seed, top: top, features: d.Limit(f), Deployment: d}
}

func (r *mixedRun) String() string {
	return fmt.Sprintf("topology %s, features %+v\n%v\nrepeat: make mixed MIXED_ARGS='-mixed.seed=%d -mixed.n=1 -mixed.time=0'",
		r.top.name, r.features, r.Settings, r.seed)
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
	s := connect(t, r.top.start(t, r.Settings, r.features.Required(mixedPrograms, r.Cluster)...))
	single := connect(t, topologies[0].start(t, r.Settings, r.features.Required(mixedPrograms, false)...))
	foreign := connect(t, valkey)
	r.Describe(s)
	s.Moving, foreign.Foreign = r.top.migrating, true
	_, err := foreign.Ask(valkey.addrs[0], 0, "FLUSHALL")
	if err := errors.Join(err, s.SetUp(r.features), single.SetUp(r.features), foreign.SetUp(portable)); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(t.Context())
	load := mixed.NewWorkloads(r.features, r.report)
	pause := 50 * time.Millisecond
	if s.Sharded && len(r.Knobs) > 0 { // Each cross-shard command then takes many entries, and must not overload the servers.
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
	if r.Cluster {
		mixed.CheckNodes(s, r.report)
	}
	mixed.CheckAll(histories, s, func(p *mixed.Program) *mixed.Server {
		if p.Portable() {
			return foreign
		}
		return single
	}, r.report)
	return mixed.Counts(histories)
}

// connect returns a healthy server for package mixed.
func connect(t *testing.T, s *server) *mixed.Server {
	return &mixed.Server{Healthy: true, Addrs: func() []string { return slices.Clone(s.addrs) },
		Dial: func(addr string) (*wire.Conn, error) { return wire.Dial(t.Context(), addr, 4*replyTimeout) }}
}
