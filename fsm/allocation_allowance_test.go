package fsm

import (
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

func TestDemandOfReads(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("SADD large " + strings.Repeat("x", 1<<20))
	p.doWords("SADD small x")
	for name, want := range map[string]int64{"SINTER": 0, "SUNION": 1} {
		op := p.op(name, "large", "small")
		if got := p.leader.Demand(&Op{Tx: []Op{op, op, op}}) >> 20; got != want {
			t.Errorf("three of %s need %d MiB, want %d", name, got, want)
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
	} {
		reply := p.apply(0, Allowance(5<<20), Op{Tx: tx, Slot: -1})
		if p.compare(); string(reply) != "-"+errTxNoMemory+"\r\n" || dump(p.leader.ks) != before {
			t.Fatalf("after %s, the reply is %q, or the keys have changed", tx[0].Args[0], reply)
		}
	}
}
