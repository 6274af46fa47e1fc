package luagen

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/seeds"
)

const defaultCount = 2000

var (
	countFlag = flag.Int("luagen.n", defaultCount, "number of programs")
	seedFlag  = flag.Uint64("luagen.seed", 0, "seed of the first program; 0 takes it from test/seeds")
	keepFlag  = flag.Bool("luagen.keep-going", false,
		"continue after a failure, report each kind once, and print a summary")
	reportsFlag = flag.Int("luagen.reports", 20, "number of kinds of failure to shrink and print")
	shrinkFlag  = flag.Duration("luagen.shrink", 10*time.Second,
		"time limit for shrinking each failure")
	saveFlag = flag.String("luagen.save", "",
		"existing directory that gets each shrunk program, with its prelude, as SEED.lua")
)

const (
	batchSize        = 100
	progressInterval = 30 * time.Second
)

// TestPrograms runs the same programs on Quorate and on the oracle.
func TestPrograms(t *testing.T) {
	oracle := startRedis(t)
	newComparison(t, startQuorate(t), oracle).run()
}

// TestOracleAgainstItself fails if a program observes something that differs between two Redis
// processes, such as an address.
func TestOracleAgainstItself(t *testing.T) {
	newComparison(t, startRedis(t), startRedis(t)).run()
}

// A comparison runs programs on a server under test and on the oracle, and collects the failures.
type comparison struct {
	t           *testing.T
	grammar     *grammar
	sut, oracle *server
	seedsByKind map[string][]uint64
	failures    int
}

func newComparison(t *testing.T, sut, oracle *server) *comparison {
	return &comparison{
		t: t, grammar: mustReadGrammar(t), sut: sut, oracle: oracle,
		seedsByKind: map[string][]uint64{},
	}
}

func mustReadGrammar(t *testing.T) *grammar {
	g, err := readGrammar()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// programs returns the programs of n consecutive seeds.
func (g *grammar) programs(first uint64, n int) []*program {
	programs := make([]*program, n)
	for i := range programs {
		programs[i] = g.generate(first + uint64(i))
	}
	return programs
}

func (c *comparison) run() {
	first := *seedFlag
	if first == 0 {
		first = 1 + seeds.New(c.t)%1e12
	}
	start, lastProgress, n := time.Now(), time.Now(), 0
	more := func() bool { return *keepFlag || c.failures == 0 }
	for n < *countFlag && more() {
		batch := c.grammar.programs(first+uint64(n), min(batchSize, *countFlag-n))
		got, want := c.replies(batch...)
		for i := 0; i < len(batch) && more(); i++ {
			n++
			if got[i] != want[i] || want[i] == noReply {
				c.fail(batch[i], got[i], want[i])
			}
		}
		if time.Since(lastProgress) > progressInterval {
			lastProgress = time.Now()
			c.t.Logf("%v: %d programs, %d failures", time.Since(start).Round(time.Second), n, c.failures)
		}
	}
	c.t.Logf("%d programs from seed %d in %v, %d failures%s",
		n, first, time.Since(start).Round(time.Millisecond), c.failures, c.summary())
}

// replies runs programs on both servers at the same time.
func (c *comparison) replies(programs ...*program) (got, want []string) {
	var sutErr, oracleErr error
	var wg sync.WaitGroup
	wg.Go(func() { want, oracleErr = c.oracle.run(programs...) })
	got, sutErr = c.sut.run(programs...)
	wg.Wait()
	if err := errors.Join(sutErr, oracleErr); err != nil {
		c.t.Fatalf("seed %d: restart a server: %v", programs[0].seed, err)
	}
	return got, want
}

// fail records a failure, and reports it if it is the first of its kind. The grammar is at fault if
// the oracle does not repeat its own reply.
func (c *comparison) fail(p *program, got, want string) {
	kind := firstDifference(got, want).kind()
	again, err := c.oracle.run(p)
	if err != nil {
		c.t.Fatalf("seed %d: restart the oracle: %v", p.seed, err)
	}
	switch {
	case want == noReply:
		kind = "grammar bug: the oracle crashes or hangs"
	case again[0] != want:
		kind, got = "grammar bug: the oracle is not deterministic", again[0]
	}
	c.t.Fail()
	c.failures++
	c.seedsByKind[kind] = append(c.seedsByKind[kind], p.seed)
	if len(c.seedsByKind[kind]) > 1 || len(c.seedsByKind) > *reportsFlag {
		return
	}
	p = shrink(p, *shrinkFlag, func(candidate *program) bool {
		g, w := c.replies(candidate)
		if g[0] == w[0] || firstDifference(g[0], w[0]).kind() != kind {
			return false
		}
		got, want = g[0], w[0]
		return true
	})
	c.report(p, kind, got, want)
}

func (c *comparison) report(p *program, kind, got, want string) {
	if *saveFlag != "" {
		name := filepath.Join(*saveFlag, fmt.Sprint(p.seed, ".lua"))
		if err := os.WriteFile(name, []byte(p.text), 0o644); err != nil {
			c.t.Error(err)
		}
	}
	d := firstDifference(got, want)
	binary := ""
	if path := os.Getenv("QUORATE_BIN"); path != "" {
		binary = "QUORATE_BIN=" + path + " "
	}
	c.t.Errorf("seed %d: %s\nEVAL script %s (RESP3: %v)\n-- grammar/prelude.lua\n%s\n"+
		"got:  %.2000q\nwant: %.2000q\nfirst difference:\n  got:  %.500q\n  want: %.500q\n"+
		"repeat: %sgo test -tags hooks ./test/compat/luagen -run %s -luagen.seed %d -luagen.n 1",
		p.seed, kind, strings.Join(scriptArguments, " "), p.resp3,
		strings.ReplaceAll(strings.TrimPrefix(p.text, c.grammar.prelude), "\r", "<CR>"),
		got, want, d.got, d.want, binary, c.t.Name(), p.seed)
}

// summary lists the kinds of failure, the most frequent first.
func (c *comparison) summary() string {
	var b strings.Builder
	for _, kind := range slices.SortedFunc(maps.Keys(c.seedsByKind), func(a, b string) int {
		return cmp.Or(len(c.seedsByKind[b])-len(c.seedsByKind[a]), strings.Compare(a, b))
	}) {
		found := c.seedsByKind[kind]
		fmt.Fprintf(&b, "\n%6d x %s; seeds %v", len(found), kind, found[:min(len(found), 3)])
	}
	return b.String()
}
