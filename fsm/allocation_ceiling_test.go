package fsm

import (
	"bytes"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// limitedPair returns replicas whose primary has 1 MiB left, and a function that runs one entry.
func limitedPair(t *testing.T, policy Policy) (*pair, func(...Op) string) {
	p := newPair(t, Options{Memory: &Memory{}})
	p.level = rules.Newest
	p.leader.memory.Store(MemoryLimit{Max: StartupMemory + 1<<20, Policy: policy})
	return p, func(ops ...Op) string {
		if !(&Unit{Ops: ops}).Reserves() {
			t.Fatal("the primary would not set a ceiling")
		}
		return string(p.apply(0, append(p.leader.Ceiling(math.MaxInt64), ops...)...))
	}
}

func TestReservationAboveLimit(t *testing.T) {
	p, run := limitedPair(t, NoEviction)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, line := range []string{
		"BF.RESERVE k 0.01 500000000", "BF.INSERT k CAPACITY 500000000 ITEMS a", "CF.RESERVE k 500000000",
		"CF.INSERT k CAPACITY 500000000 ITEMS a", "CF.INSERTNX k CAPACITY 500000000 ITEMS a",
		"CMS.INITBYDIM k 100000000 2", "CMS.INITBYPROB k 1e-7 0.01", "TOPK.RESERVE k 5 10000000 7 0.9",
		"TDIGEST.CREATE k COMPRESSION 25000",
	} {
		op := p.op(strings.Fields(line)...)
		if n := p.leader.Needs(&op); n < 2<<20 {
			t.Errorf("%s declares %d bytes", line, n)
		}
		if got := run(op, Op{Tx: []Op{op}, Slot: -1}); strings.Count(got, "-OOM") != 2 || p.leader.ks.Len() != 0 {
			t.Errorf("%s: got %q", line, got)
		}
	}
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 100<<20 {
		t.Errorf("refused commands allocated %d bytes", after.TotalAlloc-before.TotalAlloc)
	}
	if got := run(p.script("return redis.pcall('BF.RESERVE', 'k', 0.01, 1000000)", "0")); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("in a script: got %q", got)
	}
}

func TestReservationsAddUp(t *testing.T) {
	for policy, want := range map[Policy]string{NoEviction: "-OOM", AllKeysLRU: "+OK"} {
		p, run := limitedPair(t, policy)
		second := p.op("BF.RESERVE", "b", "0.01", "500000")
		if got := run(p.op("BF.RESERVE", "a", "0.01", "500000"), second); !strings.HasPrefix(got, "+OK\r\n-OOM") {
			t.Errorf("%v, in one entry: got %q", policy, got)
		}
		if got := run(second); !strings.HasPrefix(got, want) {
			t.Errorf("%v, in the next entry: got %q, want %q", policy, got, want)
		}
	}
}

// TestExpansionAboveLimit expands a filter of 512 KiB that does not exist when the entry is built.
func TestExpansionAboveLimit(t *testing.T) {
	p, run := limitedPair(t, NoEviction)
	got := run(p.op("CF.RESERVE", "c", "500000", "BUCKETSIZE", "1"), p.op("CF.INSERT", "c", "ITEMS", "a", "a", "a", "b"))
	if !strings.HasPrefix(got, "+OK\r\n*4\r\n:1\r\n:1\r\n-OOM") || !strings.HasSuffix(got, ":1\r\n") {
		t.Errorf("got %q", got)
	}
	if got := p.doWords("CF.ADD c a"); got != ":1\r\n" {
		t.Errorf("in an entry without a ceiling: got %q", got)
	}
}

func TestProcessCeiling(t *testing.T) {
	p := newPair(t, Options{Share: func(l MemoryLimit, _, _ int64) MemoryLimit {
		l.Max = max(l.Max/2, 1) // As on a node, a share is never zero, which would mean no limit.
		return l
	}})
	p.level = rules.Newest
	if ops := p.leader.Ceiling(math.MaxInt64); ops != nil {
		t.Errorf("without a limit: got %q", ops[0].Args)
	}
	p.doWords("BF.RESERVE b 0.01 1 EXPANSION 32768")
	got := p.apply(0, append(p.leader.Ceiling(10_000), p.op("BF.MADD", "b", "x", "y"))...)
	if !bytes.HasPrefix(got, []byte("*2\r\n:1\r\n-OOM")) {
		t.Errorf("got %q", got)
	}
}

func TestFailedItemsAreNoEffects(t *testing.T) {
	x := newTwoRegions(t)
	ops := x.home.leader.Ceiling(10_000)
	for _, line := range []string{
		"BF.INSERT b CAPACITY 1 EXPANSION 32768 ITEMS x y x",
		"CF.RESERVE c 100 BUCKETSIZE 1 EXPANSION 1024", "CF.INSERT c ITEMS x x x y",
		"CMS.INITBYDIM s 10 2", "CMS.INCRBY s x 1 x 4294967295 y 2",
	} {
		ops = append(ops, x.home.op(strings.Fields(line)...))
	}
	if got := string(x.home.apply(0, ops...)); strings.Count(got, "\n-") != 3 {
		t.Fatalf("got %q, want three errors", got)
	}
	if lacks := x.takePieces(x.pieces()...); len(lacks) > 0 {
		t.Errorf("the secondary region has refused the slots %v", lacks)
	}
	x.mustBeEqual("after failed items")
}
