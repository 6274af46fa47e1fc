package cost

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/commands"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

var (
	elements = flag.Int("cost.elements", 12_000, "the number of elements in the larger values")
	tagged   = flag.Bool("cost.tags", false, "give all keys one hash tag, to show the cost on one shard")
)

const (
	fewElements = 1500     // the number of elements in the smaller values
	largeBytes  = 64 << 10 // Values up to this size may always be transferred.
	attempts    = 8        // the number of calls after which growth is not considered noise
)

// mayGrow lists the cases whose cost may depend on the size of the values.
var mayGrow = []struct{ cases, reason string }{
	{"MGET MIGRATE COPY LCS BITOP SORT SORT_RO CMS.MERGE TDIGEST.MERGE " +
		"SDIFF SDIFFCARD SDIFFSTORE SINTER SINTERCARD SINTERSTORE SUNION SUNIONCARD SUNIONSTORE " +
		"ZDIFF ZDIFFSTORE ZINTER ZINTERCARD ZINTERSTORE ZUNION ZUNIONSTORE",
		"it reads whole values on one shard too"},
	{"JSON.MGET JSON.MSET", "documents have no excerpts; JSON.GET and JSON.SET in MULTI are delegated"},
	{"RENAME RENAMENX", "the value moves to another shard"},
	{"EVAL EVAL_RO EVALSHA EVALSHA_RO FCALL FCALL_RO", "a script runs in one shard, on transferred values"},
	{"TS.CREATERULE TS.DELETERULE", "a rule between two shards needs both series"},
}

// reasonToGrow returns the reason that mayGrow gives for a case, or "".
func reasonToGrow(name string) string {
	for _, g := range mayGrow {
		if slices.Contains(strings.Fields(g.cases), name) {
			return g.reason
		}
	}
	return ""
}

func TestMain(m *testing.M) { e2e.Main(m, harness.PrepareServer) }

// TestCost compares the cost of every case at two sizes.
func TestCost(t *testing.T) {
	m, target := newMeter(t), e2e.StartStandalone(t)
	for _, d := range Datasets {
		t.Run(d.Name, func(t *testing.T) {
			load := func(name string, n int) *Client {
				c := NewClient(t, m.cluster, d.Name+name, !*tagged)
				c.Vars["port"] = e2e.Port(target, 0)
				c.Load(t, d, n)
				size, _ := c.Do(t, "MEMORY USAGE $b SAMPLES 0").Int()
				if kind := c.Do(t, "TYPE $b").Str; string(kind) != d.Type || size <= largeBytes && !d.Bounded {
					t.Fatalf("loaded a %s of %d bytes, want a %s of more than %d", kind, size, d.Type, largeBytes)
				}
				return c
			}
			small, large := load(":small", fewElements), load(":large", *elements)
			for _, x := range d.Cases {
				t.Run(x.Name, func(t *testing.T) { compare(t, m, x, small, large) })
			}
		})
	}
}

func compare(t *testing.T, m *meter, x Case, small, large *Client) {
	reason := reasonToGrow(x.Name)
	first := func(c *Client) usage {
		if reason == "" { // The first call teaches the node which values are large.
			c.Call(t, x, func() {}, func() {})
		}
		return m.measure(t, c, x)
	}
	defer small.Reset(t)
	defer large.Reset(t)
	low := first(small)
	if reason != "" {
		t.Logf("may grow, because %s: from %v to %v", reason, low, first(large))
		return
	}
	low = low.least(m.measure(t, small, x))
	// One cheap call is not enough, because the coordinating shard may alternate between calls.
	previous, excess := first(large), usage{}
	for range attempts {
		high := m.measure(t, large, x)
		switch {
		case high.exceeds(low):
			excess = high
		case previous.exceeds(low):
			excess = previous
		default:
			t.Logf("constant: from %v to %v", low, high)
			return
		}
		previous = high
	}
	t.Errorf("the bytes grow from %v to %v: %s", low, excess, x.Run)
}

// TestCoverage requires a case for every multi-key command, and a dataset for every value type.
func TestCoverage(t *testing.T) {
	cases, types := map[string]bool{}, map[string]bool{}
	for _, d := range Datasets {
		types[d.Type] = true
		for _, x := range d.Cases {
			cases[x.Name] = true
		}
	}
	var check func(table []wire.Reply)
	check = func(table []wire.Reply) {
		for _, command := range table {
			info := command.Elems
			name, flags := strings.ToUpper(string(info[0].Str)), info[2].Strings()
			firstKey, lastKey, keySpecs := string(info[3].Str), string(info[4].Str), info[8].Elems
			several := firstKey != lastKey || len(keySpecs) > 1 || slices.Contains(flags, "movablekeys")
			if several && !slices.Contains(flags, "pubsub") && !cases[name] {
				t.Errorf("multi-key command %s has no case: add one to Datasets", name)
			}
			check(info[9].Elems)
		}
	}
	check(e2e.Reply(t, e2e.StartStandalone(t).Addr(0), "COMMAND").Elems)
	for _, family := range commands.Families() {
		for _, kind := range family.Types {
			if !types[kind.Name] {
				t.Errorf("type %s has no dataset: add one to Datasets", kind.Name)
			}
		}
	}
	for _, g := range mayGrow {
		for name := range strings.FieldsSeq(g.cases) {
			if !cases[name] {
				t.Errorf("%s is not a case: remove it from mayGrow", name)
			}
		}
	}
}
