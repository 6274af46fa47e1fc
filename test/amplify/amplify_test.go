package amplify

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/seeds"
)

var requests = flag.Int("amplify.requests", 2, "requests for each command")

const (
	// smallScale and largeScale are the numbers of elements for finding requests and for measuring
	// them.
	smallScale, largeScale = 3, 40_000
	// slack is the memory that a command may use without a reservation. The process's reserve is
	// meant for more, but a real value can be larger than those of this test.
	slack = 2 << 20
)

type command struct {
	name      string
	syntax    element
	scripting bool
	blocks    bool
}

func commands() (all []command) {
	for _, c := range fsm.Commands() {
		if len(c.Sub) == 0 {
			all = append(all, command{c.Name, parseSyntax(c.Syntax), c.Group == "scripting", strings.Contains(c.Syntax, "timeout") || strings.Contains(c.Syntax, "BLOCK")})
		}
		for _, sub := range c.Sub {
			all = append(all, command{c.Name + " " + sub.Name, parseSyntax(sub.Syntax), c.Group == "scripting", false})
		}
	}
	return all
}

// unreachable lists the commands for which no generated request is valid, and why that is harmless.
var unreachable = map[string]string{
	"ONCE": "its estimate is that of its commands", "FENCE": "its estimate is that of its commands",
	"CMS.LOADCHUNK": "it shares its handler with BF.LOADCHUNK", "TOPK.LOADCHUNK": "likewise", "TDIGEST.LOADCHUNK": "likewise",
	"TS.DELETERULE": "it only frees memory", "LEASE RENEW": "it changes one number",
	"SCRIPT KILL": "it needs a running script", "FUNCTION KILL": "likewise",
}

// TestScripts runs all scripts, of which TestEveryCommand takes only some.
func TestScripts(t *testing.T) {
	s := newShard()
	for _, script := range scripts {
		c := command{name: "EVAL", scripting: true}
		c.check(t, s, recipe{fixture: fixtures[0]}, []string{"EVAL", script, "0"})
	}
}

// TestRestore restores every kind of value, of which TestEveryCommand takes only some.
func TestRestore(t *testing.T) {
	s := newShard()
	for _, f := range slices.Concat(fixtures[1:], expanding) {
		if f.name != "keys" { // It has no value under the fixture's key.
			command{name: "RESTORE"}.check(t, s, recipe{fixture: f}, []string{"RESTORE", "k", "0", payload, "REPLACE"})
		}
	}
}

func TestEveryCommand(t *testing.T) {
	seed, s := seeds.New(t), newShard()
	for i, c := range commands() {
		t.Run(c.name, func(t *testing.T) {
			valid := c.validRecipes(t, s, rand.New(rand.NewPCG(seed, uint64(i))))
			if _, listed := unreachable[c.name]; listed != (len(valid) == 0) {
				t.Fatalf("%d generated requests are valid: see the package's comment, and the list unreachable", len(valid))
			}
			for _, r := range valid[:min(len(valid), *requests)] {
				c.check(t, s, r, r.build(c, largeScale))
			}
		})
	}
}

// validRecipes returns recipes for different requests that succeed on small values.
func (c command) validRecipes(t *testing.T, s *shard, r *rand.Rand) (valid []recipe) {
	const attempts = 100
	seen := map[string]bool{}
	for _, f := range fixtures {
		for found, left := 0, attempts; found < *requests && left > 0; left-- {
			one := recipe{seed: r.Uint64(), fixture: f, many: r.IntN(3) > 0, long: r.IntN(2) == 0}
			args := one.build(c, smallScale)
			id := fmt.Sprint(args)
			if !c.scripting { // The scripts do not use the fixture.
				id += f.name
			}
			if seen[id] {
				continue
			}
			seen[id] = true
			s.reset(t, c, one, smallScale)
			op := s.op(t, args)
			if op.Cmd == nil {
				continue
			}
			if reply := s.entry(op)(t); reply.Errors == 0 || bytes.Contains(reply.Buf, []byte("than a script may take")) {
				valid, found = append(valid, one), found+1
			} else if bytes.Contains(reply.Buf, []byte("-WRONGTYPE")) {
				left -= attempts / 3
			}
		}
	}
	r.Shuffle(len(valid), func(i, j int) { valid[i], valid[j] = valid[j], valid[i] })
	return spread(valid)
}

// spread reorders recipes so that each fixture has its turn before any has another, and the missing
// key comes last in each round.
func spread(all []recipe) []recipe {
	turn, count := map[uint64]int{}, map[*fixture]int{}
	for _, r := range all {
		if turn[r.seed] = 2 * count[r.fixture]; r.fixture == fixtures[0] {
			turn[r.seed] = 4*count[r.fixture] + 3
		}
		count[r.fixture]++
	}
	slices.SortStableFunc(all, func(a, b recipe) int { return turn[a.seed] - turn[b.seed] })
	return all
}

// check measures a request. It samples the peak only if all allocations together are too much.
func (c command) check(t *testing.T, s *shard, r recipe, args []string) {
	var used, reserved int64
	for _, measure := range []func(func()) int64{allocated, peak, peak} {
		s.reset(t, c, r, largeScale)
		op := s.op(t, args)
		apply := s.entry(op)
		demand := s.Demand(&op)
		s.asked = 0
		used = measure(func() { apply(t) })
		if reserved = op.StoredBytes() + max(demand, s.asked); c.scripting {
			reserved += s.free
		}
		runtime.KeepAlive(apply)
		if used <= reserved+slack {
			return
		}
	}
	t.Errorf("%s on %s needs %d KiB, but has reserved %d KiB", brief(args), r.fixture.name, used>>10, reserved>>10)
}

// brief returns a request without the middle of its long parts.
func brief(args []string) string {
	if len(args) > 14 {
		args = slices.Concat(args[:9], []string{fmt.Sprintf("(%d more)", len(args)-13)}, args[len(args)-4:])
	}
	var words []string
	for _, arg := range args {
		if len(arg) > 150 {
			arg = fmt.Sprintf("%.12s(%d bytes)", arg, len(arg))
		}
		words = append(words, arg)
	}
	return fmt.Sprintf("%q", strings.Join(words, " "))
}
