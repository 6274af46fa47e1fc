package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// TestAllowanceSeesEarlierCommands copies a key that did not exist when the entry was proposed.
func TestAllowanceSeesEarlierCommands(t *testing.T) {
	for allowance, refusals := range map[int64]int{5 << 20: 2, 12 << 20: 1, 30 << 20: 0} {
		p := newPair(t, plain)
		p.level = rules.Newest
		p.doWords("SETRANGE a 8000000 x")
		replies := p.apply(0, Allowance(allowance), p.op("RENAME", "a", "b"), p.op("COPY", "b", "c"),
			p.op("EVAL", "return redis.pcall('COPY', 'b', 'd')", "0"), p.op("SET", "e", "1"))
		if strings.Count(string(replies), errNoMemory) != refusals {
			t.Errorf("with %d bytes, want %d refusals: %q", allowance, refusals, replies)
		}
		p.compare()
	}
}

// TestDemandOfRepeatedCommands checks what a transaction of a hundred equal commands needs, in MiB.
func TestDemandOfRepeatedCommands(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("SADD large " + strings.Repeat("x", 1<<20))
	p.doWords("SADD small x")
	for line, want := range map[string]int64{
		"SINTER large small": 0, "SUNION large small": 1, "SINTERSTORE new large small": 0,
		"SUNIONSTORE new large small": 1, "SUNIONSTORE large large small": 2, "SETBIT new 9000000 1": 1,
	} {
		tx := slices.Repeat([]Op{p.op(strings.Fields(line)...)}, 100)
		if got := p.leader.Demand(&Op{Tx: tx}) >> 20; got != want {
			t.Errorf("%s: got %d, want %d", line, got, want)
		}
	}
}

// TestAllowanceRefusesWholeTransactions moves a value with a copy that does not fit.
func TestAllowanceRefusesWholeTransactions(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("SETRANGE {k}a 8000000 x")
	before := dump(p.leader.ks)
	for _, tx := range [][]Op{
		{p.op("INCR", "{k}n"), p.op("COPY", "{k}a", "{k}b"), p.op("DEL", "{k}a")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("COPY", "{k}t", "{k}b"), p.op("DEL", "{k}t")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("COPY", "{k}t", "{k}b"), p.op("FLUSHDB")},
	} {
		reply := p.apply(0, Allowance(5<<20), Op{Tx: tx, Slot: -1})
		if p.compare(); string(reply) != "-"+errTxNoMemory+"\r\n" || dump(p.leader.ks) != before {
			t.Fatalf("after %s, the reply is %q, or the keys have changed", tx[0].Args[0], reply)
		}
	}
}
