package conversation

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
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
	previousFlag  = flag.Int("conversation.previous", 0, "number of nodes that run the previous release, in topologies with three")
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
		t.Run(top.name, func(t *testing.T) {
			runPrograms(t, seed, oracle, top.settingsOf, func(t *testing.T, s mixed.Settings) *server {
				return top.start(t, s, mixed.Features{Level: s.Level}.Required(0, false)...)
			})
		})
	}
}

// TestOracleAgainstItself fails if the comparison requires something that Valkey does not fix.
func TestOracleAgainstItself(t *testing.T) {
	runPrograms(t, firstSeed(t), startOracle(t, *oracleFlag), func(uint64) mixed.Settings { return mixed.Settings{} },
		func(t *testing.T, _ mixed.Settings) *server { return startOracle(t, "valkey-server") })
}

func firstSeed(t *testing.T) uint64 {
	if *seedFlag != 0 {
		return *seedFlag
	}
	return 1 + seeds.New(t)%1e9
}

// sameLimits is the number of consecutive seeds that run with the same settings, on the same
// servers.
const sameLimits = 100

// overflows matches the limits beyond which a node invalidates all keys, which Valkey never does.
var overflows = regexp.MustCompile(`^(unsent-changes|recent-changes|notification)=`)

// settingsOf returns the settings for the program of a seed. Neighboring topologies take turns
// with the defaults, so that even a short run has both those and other settings.
func (top topology) settingsOf(seed uint64) mixed.Settings {
	block, place := seed/sameLimits, uint64(slices.Index(topologies, top))
	r := rand.New(rand.NewPCG(block, place))
	var s mixed.Settings
	for (block+place)%2 == 1 && s.Default() {
		s = top.drawSettings(r)
	}
	s.Knobs = slices.DeleteFunc(s.Knobs, overflows.MatchString)
	if !s.Has(rules.OrderedMessages) { // The comparison relies on the order of messages and replies.
		s.Level = rules.OrderedMessages
	}
	return s
}

// runPrograms compares the programs of consecutive seeds, on servers that it gets from start.
func runPrograms(t *testing.T, first uint64, oracle *server, settingsOf func(seed uint64) mixed.Settings,
	start func(*testing.T, mixed.Settings) *server) {
	wanted, err := regexp.Compile(*kindFlag)
	if err != nil {
		t.Fatalf("-conversation.kind: %v", err)
	}
	name, began, lastProgress := t.Name(), time.Now(), time.Now()
	seedsByKind := map[string][]uint64{}
	n := 0
	seed := func() uint64 { return first + uint64(n / *repeatFlag) }
	more := func() bool {
		if len(seedsByKind) > 0 && !*keepFlag {
			return false
		}
		if *timeFlag > 0 {
			return time.Since(began) < *timeFlag/time.Duration(len(topologies))
		}
		return n < *countFlag**repeatFlag
	}
	for before := -1; more() && n > before; {
		before = n
		t.Run("limits", func(t *testing.T) {
			sut := start(t, settingsOf(seed()))
			for block := seed() / sameLimits; more() && seed()/sameLimits == block; n++ {
				p := generate(seed(), sut.migrating)
				failures, err := compare(t.Context(), p, sut, oracle)
				if err != nil {
					t.Fatalf("seed %d: oracle: %v", seed(), err)
				}
				for _, f := range slices.DeleteFunc(failures, func(f *failure) bool { return !wanted.MatchString(f.kind) }) {
					if seedsByKind[f.kind] == nil {
						t.Error(report(t, name, seed(), settingsOf(seed()), p, f, sut, oracle))
					}
					seedsByKind[f.kind] = append(seedsByKind[f.kind], seed())
				}
			}
		})
		if time.Since(lastProgress) > progressInterval {
			lastProgress = time.Now()
			t.Logf("%v: %d programs, %d kinds of failure", time.Since(began).Round(time.Second), n, len(seedsByKind))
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
func report(t *testing.T, name string, seed uint64, settings mixed.Settings, p *program, f *failure, sut, oracle *server) string {
	p, f = shrink(p, f, *shrinkFlag, func(candidate *program) []*failure {
		failures, err := compare(t.Context(), candidate, sut, oracle)
		if err != nil {
			t.Fatalf("seed %d: oracle, while shrinking: %v", seed, err)
		}
		return failures
	})
	return fmt.Sprintf("%s, seed %d: %s\n%s\n%v\nprogram (\"|\" separates the commands of a pipeline):\n"+
		"%srepeat: go test -tags hooks ./test/compat/conversation -run '%s' "+
		"-conversation.seed %d -conversation.n 1 -conversation.repeat 20",
		name, seed, f.kind, f.detail, settings, p, name, seed)
}
