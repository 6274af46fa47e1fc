package explore

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/keycost"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/seeds"
)

var (
	seedFlag    = flag.Uint64("explore.seed", 0, "seed of the first run; without it and -explore.time, the fixed seeds run")
	countFlag   = flag.Int("explore.n", 1, "number of seeds, counted from -explore.seed")
	timeFlag    = flag.Duration("explore.time", 0, "run new seeds for this long instead")
	repeatFlag  = flag.Int("explore.repeat", 1, "run each seed this often")
	workersFlag = flag.Int("explore.workers", 1, "number of runs at a time")
	keepFlag    = flag.Bool("explore.keep-going", false, "continue after a failure, and report each kind once")
	shrinkFlag  = flag.Duration("explore.shrink", 0, "time for removing faults and knobs from a failing plan")
	limitFlag   = flag.Duration("explore.limit", 3*time.Minute, "real time after which a run counts as hung")
	profileFlag = flag.String("explore.profile", "", "directory in which to write a CPU profile of each run")
	logsFlag    = flag.String("explore.logs", "", "directory in which to keep the logs of failed runs")
)

// fixedSeeds are the plans that run by default. TestFixedSeeds says what they must cover. Prefer
// cheap ones; "go test -v" prints the CPU time of each.
var fixedSeeds = []uint64{9, 10, 12, 16, 19, 20, 33, 38, 42, 50, 52, 55, 389}

// planEnv names the directory of a run in its child process.
const planEnv = "QUORATE_EXPLORE_DIR"

// search has the results so far. It is safe for concurrent use.
type search struct {
	t     *testing.T
	plan  func(seed uint64) *Plan
	fixed []uint64
	first uint64 // Zero selects the fixed seeds.
	began time.Time

	tally mixed.Tally

	mu   sync.Mutex
	runs int
}

// TestExplore runs the plans of several seeds, and fails for any finding that mixed does not list as known.
func TestExplore(t *testing.T) {
	if dir := os.Getenv(planEnv); dir != "" {
		runChild(t, dir)
		return
	}
	runSearch(t, NewPlan, fixedSeeds)
}

// TestDrills checks failover times and probes. It takes the same flags as TestExplore.
func TestDrills(t *testing.T) { runSearch(t, NewDrill, []uint64{1, 2, 3}) }

// TestFailovers checks that the clients of surviving nodes get exact replies. It takes the same flags as
// TestExplore.
func TestFailovers(t *testing.T) { runSearch(t, NewFailovers, []uint64{1, 2}) }

// TestRecoveries checks that replicas catch up despite damaged files, and that slow disks do not prevent
// an election. It takes the same flags as TestExplore.
func TestRecoveries(t *testing.T) { runSearch(t, NewRecoveries, []uint64{9}) }

func runSearch(t *testing.T, plan func(seed uint64) *Plan, fixed []uint64) {
	if !simulated.Supported {
		t.Skip("the build tag hooks is not set")
	}
	s := &search{t: t, plan: plan, fixed: fixed, first: *seedFlag, began: time.Now()}
	if s.first == 0 && *timeFlag > 0 {
		s.first = 1 + seeds.New(t)%1e9
	}
	var workers sync.WaitGroup
	for range *workersFlag {
		workers.Go(func() { // Waited for below.
			for p := s.next(); p != nil; p = s.next() {
				s.record(p, execute(t, p))
			}
		})
	}
	workers.Wait()
	t.Logf("%d runs from seed %d in %v; %v", s.runs, s.first, time.Since(s.began).Round(time.Second), &s.tally)
	if answered, _ := s.tally.Totals(); answered == 0 {
		t.Error("no command was answered")
	}
}

// next returns the next plan, or nil if the search is over.
func (s *search) next() *Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.runs / *repeatFlag
	seed, over := s.first+uint64(i), i == *countFlag
	if *timeFlag > 0 {
		over = time.Since(s.began) > *timeFlag
	} else if s.first == 0 {
		seed, over = s.fixed[i%len(s.fixed)], i == len(s.fixed)
	}
	_, kinds := s.tally.Totals()
	if over || kinds > 0 && !*keepFlag {
		return nil
	}
	if s.runs++; s.runs%20 == 0 {
		s.t.Logf("%v: %d runs, %d kinds of failure", time.Since(s.began).Round(time.Second), s.runs, kinds)
	}
	return s.plan(seed)
}

func (s *search) record(p *Plan, r Result) {
	for _, f := range s.tally.Add(p.Seed, r.Units, r.Findings) {
		p, r, f := shrink(s.t, p, r, f)
		s.t.Errorf("after %v: %v\nplan: %v%s\nrepeat: make explore EXPLORE_ARGS='-run=%s -explore.seed=%d -explore.repeat=10 -explore.time=0'",
			time.Since(s.began).Round(time.Second), f, p, strings.Join(r.Timeline, "\n"), s.t.Name(), p.Seed)
	}
}

// shrink removes faults and knobs from a plan for as long as it still has the same kind of finding.
func shrink(t *testing.T, p *Plan, r Result, f *mixed.Finding) (*Plan, Result, *mixed.Finding) {
	deadline := time.Now().Add(*shrinkFlag)
	for i := 0; i < len(p.reductions()) && time.Now().Before(deadline); i++ {
		simpler := p.reductions()[i]
		again := execute(t, simpler)
		if k := slices.IndexFunc(again.Findings, func(g *mixed.Finding) bool { return g.Kind == f.Kind && g.Known() == "" }); k >= 0 {
			p, r, f, i = simpler, again, again.Findings[k], -1
		}
	}
	return p, r, f
}

// execute runs a plan in a child process.
func execute(t *testing.T, p *Plan) (r Result) {
	dir, err := os.MkdirTemp("", "explore")
	must(err)
	defer os.RemoveAll(dir)
	writeJSON(filepath.Join(dir, "plan.json"), p)
	ctx, cancel := context.WithTimeout(t.Context(), *limitFlag)
	defer cancel()
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestExplore$")
	if cover := flag.Lookup("test.gocoverdir").Value.String(); cover != "" {
		child.Args = append(child.Args, "-test.gocoverdir="+cover)
	}
	if *profileFlag != "" {
		child.Args = append(child.Args, "-test.cpuprofile="+filepath.Join(*profileFlag, fmt.Sprint(t.Name(), p.Seed, ".pprof")))
	}
	child.Env = append(os.Environ(), planEnv+"="+dir, knob.Env+"="+strings.Join(p.Knobs, ","), keycost.Cheap+"=yes", "GOMAXPROCS=1")
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGQUIT) } // It prints its stacks.
	output, status := child.CombinedOutput()
	if state := child.ProcessState; state != nil && *timeFlag == 0 {
		t.Logf("seed %d: %v of CPU time", p.Seed, (state.UserTime() + state.SystemTime()).Round(100*time.Millisecond))
	}
	if err := readJSON(filepath.Join(dir, "result.json"), &r); err != nil || status != nil && !r.Leaked {
		r.Findings = append(r.Findings, &mixed.Finding{Kind: "the process crashes or hangs", Detail: fmt.Sprintf("%v\n%.2000s", status, culprits(output))})
	}
	if *logsFlag != "" && slices.ContainsFunc(r.Findings, func(f *mixed.Finding) bool { return f.Known() == "" }) {
		unknown := r
		unknown.Findings = slices.DeleteFunc(slices.Clone(r.Findings), func(f *mixed.Finding) bool { return f.Known() != "" })
		if len(r.Timeline) > 0 {
			writeJSON(filepath.Join(dir, "result.json"), unknown)
		}
		keepLogs(t, dir, filepath.Join(*logsFlag, fmt.Sprint(p.Seed)), output)
	}
	return r
}

// culprits omits the stacks of goroutines that wait for virtual time. That time stands still while
// any other goroutine is running, or is waiting for a mutex whose holder sleeps.
func culprits(output []byte) string {
	stacks := slices.DeleteFunc(strings.Split(string(output), "\n\n"), func(stack string) bool {
		head, _, _ := strings.Cut(stack, "\n")
		return strings.HasPrefix(head, "goroutine ") && (strings.Contains(head, "(durable)") || !strings.Contains(head, "bubble"))
	})
	return strings.Join(stacks, "\n\n")
}

// keepLogs copies the plan, the result and the logs of a run.
func keepLogs(t *testing.T, from, to string, output []byte) {
	err := errors.Join(os.MkdirAll(to, 0o755), os.WriteFile(filepath.Join(to, "output"), output, 0o644))
	entries, _ := os.ReadDir(from) // The directory exists.
	for _, e := range entries {
		if text, unreadable := os.ReadFile(filepath.Join(from, e.Name())); unreadable == nil {
			err = errors.Join(err, os.WriteFile(filepath.Join(to, e.Name()), text, 0o644))
		}
	}
	if err != nil {
		t.Errorf("keep the logs: %v", err)
	}
}

func runChild(t *testing.T, dir string) {
	debug.SetGCPercent(400)
	go bubble.Watch() // It ends with the process.
	var p Plan
	must(readJSON(filepath.Join(dir, "plan.json"), &p))
	synctest.Test(t, func(*testing.T) {
		r := Run(&p, dir)
		if writeJSON(filepath.Join(dir, "result.json"), r); r.Leaked {
			os.Exit(1)
		}
	})
}

func writeJSON(path string, value any) {
	text, err := json.MarshalIndent(value, "", " ")
	must(errors.Join(err, os.WriteFile(path, text, 0o600)))
}

func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}
