package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

// TestNoValue: of which keys a transaction doesn't need the value.
func TestNoValue(t *testing.T) {
	check := func(want string, lines ...string) {
		t.Helper()
		ops := make([]Op, len(lines))
		for i, line := range lines {
			ops[i] = step(t, 0, strings.Fields(line)...)
		}
		op := Op{Tx: ops, Slot: -1}
		if len(ops) == 1 {
			op = ops[0]
		}
		var got []string
		for _, k := range op.NeededKeys(1, NeededKey{Key: []byte("watched"), NoValue: true}) {
			if !k.NoValue && k.DB < MostDatabases { // else it is what ONCE keeps
				got = append(got, string(k.Key))
			}
		}
		if fmt.Sprint(got) != "["+want+"]" {
			t.Errorf("%q needs the values of %v, want [%s]", lines, got, want)
		}
	}
	check("", "DEL a b c")
	check("", "UNLINK a b")
	check("", "EXISTS a b")
	check("", "TOUCH a b")
	check("", "MSET a 1 b 2")
	check("", "MSETNX a 1 b 2")
	check("", "SET a 1", "SET b 1 EX 10 NX", "SETEX c 10 1", "TTL d")
	check("a", "RENAME a b")
	check("a", "RENAME a a")
	check("a", "COPY a b REPLACE")
	check("a b", "SUNIONSTORE to a b")
	check("a b", "SUNIONSTORE a a b")
	check("a b", "SET a 1 GET", "SET b 1 IFEQ 2")
	check("a", "GETDEL a", "DEL b")
	check("a b", "MGET a b")

	// What comes behind a step that replaces the value sees the new one.
	check("", "DEL a", "RPUSH a 1 2", "EXPIRE a 10", "LRANGE a 0 -1")
	check("", "SET a 1", "GET a", "MSET b 1", "INCR b")
	check("a b", "SET a 1 NX", "GET a", "MSET b 1 c", "INCR b") // it may fail
	check("a", "GET a", "DEL a")
	check("a", "ONCE id #2:1:1:0 SET a 1", "INCR a")
	check("", "ONCE id #2:1:1:0 DEL a b")
	check("watched", "DEL a", "INCR watched")

	// Others may look at any of the keys.
	check("watched a l", "DEL a", "SORT l BY w*")
	check("watched a b", "DEL a", "EVAL x 1 b")
	check("watched a b", "DEL a", "EXISTS b", "RANDOMKEY")
}

// TestStandInExpiresWithFields checks that another shard sees a hash until its last field expires,
// even if it does not need the value.
func TestStandInExpiresWithFields(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.Newest
	p.doWords("HSETEX h PX 100 FIELDS 1 a 1")
	p.doWords("HSETEX h PX 200 FIELDS 1 b 1")
	held := p.leader.KeyLoans.Look(&NeededKey{Key: []byte("h"), NoValue: true}, p.now)
	p.do(0, append(arguments("RESTORE copy 0"), held.Value))
	for _, want := range []string{":2\r\n", ":0\r\n"} {
		p.now += 150
		if got := p.doWords("EXISTS h copy"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
