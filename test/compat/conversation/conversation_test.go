package conversation

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/seeds"
)

var (
	countFlag = flag.Int("conversation.n", len(phases), "number of programs for each topology")
	timeFlag  = flag.Duration("conversation.time", 0,
		"run for this long instead, divided equally among the five topologies")
	seedFlag = flag.Uint64("conversation.seed", 0,
		"seed of the first program; 0 takes it from test/seeds")
	repeatFlag = flag.Int("conversation.repeat", 1, "run each program this often, to repeat a race")
	keepFlag   = flag.Bool("conversation.keep-going", false,
		"continue after a failure, report each kind once, and print a summary")
	shrinkFlag = flag.Duration("conversation.shrink", 10*time.Second,
		"time limit for shrinking each failure")
	kindFlag = flag.String("conversation.kind", "",
		"report only the failures whose kind matches this regular expression")
	placementFlag = flag.String("conversation.placement", "",
		"placement of the shards' primaries, dense or sparse; empty keeps the default")
	oracleFlag = flag.String("conversation.oracle", "valkey-server", "program to compare with")
)

// progressInterval is the time between two progress lines of a timed run.
const progressInterval = 30 * time.Second

// TestConversations runs the same programs on each topology and on the oracle.
func TestConversations(t *testing.T) {
	oracle, seed := startOracle(t, *oracleFlag), firstSeed(t)
	for _, top := range topologies {
		t.Run(top.name, func(t *testing.T) { runPrograms(t, seed, top.start(t), oracle) })
	}
}

// TestOracleAgainstItself fails if the comparison requires something that Valkey does not fix.
func TestOracleAgainstItself(t *testing.T) {
	runPrograms(t, firstSeed(t), startOracle(t, "valkey-server"), startOracle(t, *oracleFlag))
}

func firstSeed(t *testing.T) uint64 {
	if *seedFlag != 0 {
		return *seedFlag
	}
	return 1 + seeds.New(t)%1e9
}

// runPrograms compares the programs of consecutive seeds.
func runPrograms(t *testing.T, first uint64, sut, oracle *server) {
	wanted, err := regexp.Compile(*kindFlag)
	if err != nil {
		t.Fatalf("-conversation.kind: %v", err)
	}
	start, lastProgress := time.Now(), time.Now()
	more := func(n int) bool {
		if *timeFlag > 0 {
			return time.Since(start) < *timeFlag/time.Duration(len(topologies))
		}
		return n < *countFlag**repeatFlag
	}
	seedsByKind := map[string][]uint64{}
	n := 0
	for ; more(n) && (*keepFlag || len(seedsByKind) == 0); n++ {
		seed := first + uint64(n / *repeatFlag)
		p := generate(seed, sut.migrating)
		failures, err := compare(t.Context(), p, sut, oracle)
		if err != nil {
			t.Fatalf("seed %d: oracle: %v", seed, err)
		}
		for _, f := range failures {
			if !wanted.MatchString(f.kind) {
				continue
			}
			if seedsByKind[f.kind] == nil {
				t.Error(report(t, seed, p, f, sut, oracle))
			}
			seedsByKind[f.kind] = append(seedsByKind[f.kind], seed)
		}
		if *timeFlag > 0 && time.Since(lastProgress) > progressInterval {
			lastProgress = time.Now()
			t.Logf("%v: %d programs, %d kinds of failure",
				time.Since(start).Round(time.Second), n+1, len(seedsByKind))
		}
	}
	var summary strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(seedsByKind)) {
		found := seedsByKind[kind]
		fmt.Fprintf(&summary, "\n%4d x %s; seeds %s", len(found), kind, excerpt(found))
	}
	t.Logf("%d programs from seed %d, %d kinds of failure%s", n, first, len(seedsByKind), &summary)
}

// report shrinks a failure and describes how to repeat it.
func report(t *testing.T, seed uint64, p *program, f *failure, sut, oracle *server) string {
	p, f = shrink(p, f, *shrinkFlag, func(candidate *program) []*failure {
		failures, err := compare(t.Context(), candidate, sut, oracle)
		if err != nil {
			t.Fatalf("seed %d: oracle, while shrinking: %v", seed, err)
		}
		return failures
	})
	return fmt.Sprintf("%s, seed %d: %s\n%s\nprogram (\"|\" separates the commands of a pipeline):\n"+
		"%srepeat: go test -tags hooks ./test/compat/conversation -run '%s' "+
		"-conversation.seed %d -conversation.n 1 -conversation.repeat 20",
		t.Name(), seed, f.kind, f.detail, p, t.Name(), seed)
}
