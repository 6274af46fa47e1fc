// Package bubble runs a test in simulated time, in a child process of the test program.
//
// The child enters a testing/synctest bubble. The alternative is a bubble in the test program
// itself, which is right for small components. Whole servers, however, use state that belongs to
// the process, and Go does not let a channel or timer cross from one bubble to another. In a child,
// a test can also replace that state, and a crash or a clock that stands still ends only one test.
//
// To save CPU time, a child uses one processor, and derives keys from passwords with fewer
// iterations.
package bubble

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/keycost"
	"github.com/quorate/quorate/test/flaky"
)

// childEnv is set in the child process.
const childEnv = "QUORATE_TEST_BUBBLE"

// limit is the real time after which a child counts as hung, and prints its stacks.
const limit = 5 * time.Minute

// entered holds the tests that have called Run.
var entered sync.Map

// Child reports whether this process is a child that Run has started. A TestMain can then omit the
// set-up that only real servers need.
func Child() bool { return os.Getenv(childEnv) != "" }

// Run runs test in simulated time. The child runs t's function from its beginning, so the code
// before Run must be cheap and have no effects. A test or subtest may call Run once. Inside, it
// cannot start subtests or skip.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if _, again := entered.LoadOrStore(t, true); again {
		t.Fatal("a test may enter simulated time only once: use subtests")
	}
	if Child() {
		enter(t, test)
		return
	}
	// Go's test cache notices only the variables that this process reads.
	_ = os.Getenv("QUORATE_SEED")
	child := exec.CommandContext(t.Context(), os.Args[0], childArgs(t)...)
	child.Env = append(os.Environ(), childEnv+"=yes", flaky.Env+"=", keycost.Cheap+"=yes", "GOMAXPROCS=1")
	out, err := child.CombinedOutput()
	switch {
	case err != nil:
		t.Fatalf("in simulated time: %v\n%s", err, indented(out))
	case !bytes.Contains(out, []byte("--- PASS: "+t.Name()+" ")):
		t.Fatalf("the child process did not run the test:\n%s", indented(out))
	}
	t.Logf("in simulated time:\n%s", indented(out))
}

// indented keeps the result lines of the child from being read as those of the test program.
func indented(out []byte) []byte { return regexp.MustCompile(`(?m)^`).ReplaceAll(out, []byte("| ")) }

// childArgs returns the arguments that run only t, with the flags that tests define.
func childArgs(t *testing.T) []string {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.v", "-test.run=" + pattern, "-test.timeout=" + limit.String()}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.short" || f.Name == "test.gocoverdir" {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// enter runs test in a bubble of this process.
func enter(t *testing.T, test func(t *testing.T)) {
	debug.SetGCPercent(400)
	go Watch() // It ends with the process.
	now := time.Now()
	defer func() {
		// Goroutines that outlive the test end with the process, as those of a real server do.
		if v := recover(); v != nil && !strings.Contains(fmt.Sprint(v), "main bubble goroutine has exited") {
			panic(v)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() {
			if t.Skipped() {
				t.Error("a test must skip before it enters simulated time")
			}
		})
		time.Sleep(time.Until(now)) // A bubble starts in the year 2000, but files have the real time.
		test(t)
	})
}

// Watch ends a child process whose parent has ended, whose memory grows without bound, or whose
// simulated clock stands still. Start it in a goroutine outside the bubble.
func Watch() {
	const heapLimit, idleLimit = 5 << 30, 100
	parent := os.Getppid()
	debug.SetMemoryLimit(heapLimit / 2)
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	var allocated uint64
	idle := 0 // Ticks without an allocation.
	for range time.Tick(200 * time.Millisecond) {
		if os.Getppid() != parent {
			os.Exit(1)
		}
		if metrics.Read(heap); heap[0].Value.Uint64() > heapLimit {
			debug.SetTraceback("all")
			panic("the heap exceeds 5 GiB")
		}
		if idle++; heap[1].Value.Uint64() != allocated {
			allocated, idle = heap[1].Value.Uint64(), 0
		} else if idle == idleLimit {
			debug.SetTraceback("all")
			panic("the simulated clock stands still; a mutex whose holder waits must be a simulated.Mutex")
		}
	}
}
