package main

import (
	"fmt"
	"strings"
	"testing"
)

// The histories here are written as a client would see them: each operation takes one unit of time, the one at 10 begins at 10
// and has returned at 11.

func txn(at int64, steps ...Step) Op {
	return Op{Call: at * 2, Return: at*2 + 1, Outcome: OK, Steps: steps}
}

func add(key, value string) Step             { return Step{Do: "append", Key: key, Value: value} }
func list(key string, values ...string) Step { return Step{Do: "list", Key: key, Got: values} }
func get(key, value string) Step             { return Step{Do: "get", Key: key, Got: []string{value}} }
func set(key, value string) Step             { return Step{Do: "set", Key: key, Value: value} }

func with(o Op, outcome Outcome) Op {
	o.Outcome = outcome
	if outcome == Unknown {
		o.Return = forever
	}
	return o
}

func long(o Op, until int64) Op {
	o.Return = until*2 + 1
	return o
}

// judge expects a violation whose text has want, or none if want is empty.
func judge(t *testing.T, name string, check func([]Op) error, want string, ops ...Op) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Helper()
		err := check(ops)
		if want == "" && err != nil {
			t.Errorf("a sound history: %v", err)
		}
		if want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("want %q, got %v", want, err)
		}
	})
}

func TestAppends(t *testing.T) {
	one, two := add("x", "1"), add("x", "2")
	judge(t, "serial", checkAppends, "", txn(1, one), txn(2, list("x", "1"), two), txn(3, list("x", "1", "2")))
	judge(t, "concurrent, in the other order", checkAppends, "", long(txn(1, one), 5), txn(2, two), txn(6, list("x", "2", "1")))
	judge(t, "unknown and done late", checkAppends, "", with(txn(1, one), Unknown), txn(2, list("x")), txn(3, list("x", "1")))
	judge(t, "unknown and never done", checkAppends, "", with(txn(1, one), Unknown), txn(2, two), txn(3, list("x", "2")))
	judge(t, "lost update", checkAppends, "lost update", txn(1, one), txn(2, two), txn(3, list("x", "2")))
	judge(t, "all lost", checkAppends, "stale read", txn(1, one), txn(2, list("x")))
	judge(t, "stale read", checkAppends, "stale read", txn(1, one), txn(2, two), txn(3, list("x", "1")), txn(4, list("x", "1", "2")))
	judge(t, "aborted read", checkAppends, "means not executed", with(txn(1, one), Failed), txn(2, list("x", "1")))
	judge(t, "value of nobody", checkAppends, "nobody wrote it", txn(1, list("x", "7")))
	judge(t, "dirty read", checkAppends, "dirty read", long(txn(1, one, two), 9), txn(2, list("x", "1")), txn(10, list("x", "1", "2")))
	judge(t, "twice", checkAppends, "there twice", txn(1, one), txn(2, list("x", "1", "1")))
	judge(t, "orders that differ", checkAppends, "disagree", long(txn(1, one), 9), long(txn(1, two), 9), long(txn(1, list("x", "1", "2")), 9), long(txn(1, list("x", "2")), 9))
	judge(t, "own append missing", checkAppends, "own steps", txn(1, one, list("x")))
	judge(t, "unrepeatable read", checkAppends, "own steps", long(txn(1, one), 9), long(txn(1, list("x"), list("x", "1")), 9))
	// The first writes x before y, as the order of x says, and the second y before x.
	judge(t, "write cycle", checkAppends, "G0", long(txn(1, one, add("y", "3")), 9), long(txn(1, two, add("y", "4")), 9),
		txn(10, list("x", "1", "2")), txn(11, list("y", "4", "3")))
	judge(t, "circular information", checkAppends, "G1c", long(txn(1, one, list("y", "2")), 9), long(txn(1, add("y", "2"), list("x", "1")), 9))
	// Write skew: each reads what the other is about to append to.
	judge(t, "write skew", checkAppends, "G2", long(txn(1, list("x"), add("y", "2")), 9), long(txn(1, list("y"), one), 9),
		txn(10, list("x", "1")), txn(11, list("y", "2")))
	judge(t, "half a transaction", checkAppends, "", with(txn(1, one, add("y", "2")), Unknown), txn(2, list("x", "1"), list("y", "2")))
	judge(t, "half of one of unknown outcome", checkAppends, "G2", with(txn(1, one, add("y", "2")), Unknown), txn(2, list("x", "1"), list("y")), txn(3, list("y", "2")))
}

func TestRegisters(t *testing.T) {
	judge(t, "serial", checkRegisters, "", txn(1, set("x", "1")), txn(2, get("x", "1")), txn(3, Step{Do: "swap", Key: "x", Value: "2", Got: []string{"1"}}), txn(4, get("x", "2")))
	judge(t, "unknown", checkRegisters, "", txn(1, set("x", "1")), with(txn(2, set("x", "2")), Unknown), txn(3, get("x", "1")), txn(4, get("x", "2")))
	judge(t, "stale read", checkRegisters, "no order", txn(1, set("x", "1")), txn(2, set("x", "2")), txn(3, get("x", "1")))
	judge(t, "lost", checkRegisters, "no order", txn(1, set("x", "1")), txn(2, Step{Do: "get", Key: "x"}))
	judge(t, "aborted read", checkRegisters, "no order", with(txn(1, set("x", "1")), Failed), txn(2, get("x", "1")))
	judge(t, "back again", checkRegisters, "no order", with(txn(1, set("x", "1")), Unknown), txn(2, get("x", "1")), txn(3, Step{Do: "get", Key: "x"}))
}

func TestSets(t *testing.T) {
	member := func(v string) Step { return Step{Do: "add", Key: "s", Value: v} }
	members := func(v ...string) Step { return Step{Do: "members", Key: "s", Got: v} }
	judge(t, "serial", checkSets, "", txn(1, member("1")), with(txn(2, member("2")), Unknown), txn(3, members("1")), txn(4, members("2", "1")))
	judge(t, "lost", checkSets, "missing", txn(1, member("1")), txn(2, members()))
	judge(t, "seen and gone", checkSets, "missing", with(txn(1, member("1")), Unknown), txn(2, members("1")), txn(3, members()))
	judge(t, "aborted read", checkSets, "not executed", with(txn(1, member("1")), Failed), txn(2, members("1")))
}

func TestCounters(t *testing.T) {
	up := func(result string) Step { return Step{Do: "incr", Key: "c", Value: "1", Got: []string{result}} }
	judge(t, "serial", checkCounters, "", txn(1, up("1")), with(txn(2, up("")), Unknown), txn(3, get("c", "1")), txn(4, up("3")))
	judge(t, "lost", checkCounters, "possible", txn(1, up("1")), txn(2, up("2")), txn(3, get("c", "1")))
	judge(t, "done twice", checkCounters, "possible", txn(1, up("1")), txn(2, get("c", "2")))
	judge(t, "same result", checkCounters, "two increments", long(txn(1, up("1")), 9), long(txn(1, up("1")), 9))
	judge(t, "backwards", checkCounters, "had been read", with(txn(1, up("")), Unknown), txn(2, get("c", "1")), txn(3, get("c", "0")))
	judge(t, "failed and done", checkCounters, "possible", with(txn(1, up("")), Failed), txn(2, get("c", "1")))
}

func TestBank(t *testing.T) {
	read := func(values ...string) (out []Step) {
		out = balances(0)
		for i := range out {
			out[i].Got = values[i : i+1]
		}
		return out
	}
	judge(t, "sound", checkBank, "", txn(1, read("100", "90", "110", "100", "100")...))
	judge(t, "money is gone", checkBank, "together", txn(1, read("100", "90", "100", "100", "100")...))
	judge(t, "overdrawn", checkBank, "overdrawn", txn(1, read("-10", "210", "100", "100", "100")...))
}

func TestQueues(t *testing.T) {
	pop := func(v string) Step { return Step{Do: "pop", Key: "q", Got: []string{"q", v}} }
	push := func(v string) Step { return add("q", v) }
	judge(t, "sound", checkQueues, "", txn(1, push("1")), txn(2, push("2")), txn(3, push("3")), txn(4, pop("1")),
		with(txn(5, Step{Do: "pop", Key: "q"}), Unknown), txn(6, list("q", "3")))
	judge(t, "lost", checkQueues, "gone", txn(1, push("1")), txn(2, list("q")))
	judge(t, "ended early", checkQueues, "", txn(1, push("1")))
	judge(t, "twice", checkQueues, "twice", txn(1, push("1")), txn(2, pop("1")), txn(3, pop("1")))
	judge(t, "still there", checkQueues, "still there", txn(1, push("1")), txn(2, pop("1")), txn(3, list("q", "1")))
	judge(t, "aborted", checkQueues, "not executed", with(txn(1, push("1")), Failed), txn(2, pop("1")))
}

func TestLocks(t *testing.T) {
	const ms = 1e6
	take := func(at int64, token string) Op {
		return Op{Call: at * ms, Return: at*ms + 1, Outcome: OK, Steps: []Step{{Do: "lock", Key: "l", Got: []string{token}}}}
	}
	judge(t, "sound", checkLocks, "", take(0, "1"), take(50, "0"), take(101, "2"), take(300, "4"))
	judge(t, "expired early", checkLocks, "before", take(0, "1"), take(50, "2"))
	judge(t, "token given twice", checkLocks, "token", take(0, "1"), take(200, "1"))
	early := take(60, "2") // a leader's clock was up to 50 ms fast
	early.Clocks = []int64{early.Call, early.Return + 50*ms}
	judge(t, "fast clock", checkLocks, "", take(0, "1"), early)
	judge(t, "earlier than that", checkLocks, "before", take(20, "1"), early)
	judge(t, "token falls", checkLocks, "before", take(0, "2"), take(200, "1"))
}

func TestTTL(t *testing.T) {
	// The value 7 lives for 400 ms, and 8 for 50.
	at := func(ms int64, steps ...Step) Op {
		return Op{Call: ms * 1e6, Return: ms*1e6 + 1e5, Outcome: OK, Steps: steps}
	}
	write := func(v string) Step { return Step{Do: "expiring", Key: "k", Value: v} }
	none, persist := Step{Do: "get", Key: "k"}, Step{Do: "persist", Key: "k", Got: []string{"1"}}
	// wrong is an operation while a leader's clock was off by something between two numbers of milliseconds.
	wrong := func(o Op, low, high int64) Op {
		o.Clocks = []int64{o.Call + low*1e6, o.Return + high*1e6}
		return o
	}
	judge(t, "sound", checkTTL, "", at(0, write("7")), at(399, get("k", "7")), at(401, none), at(500, none), at(600, write("8")), at(601, get("k", "8")))
	judge(t, "gone early", checkTTL, "is gone", at(0, write("7")), at(200, none))
	judge(t, "gone late", checkTTL, "still has it", at(0, write("8")), at(53, get("k", "8")))
	judge(t, "back again", checkTTL, "has it again", at(0, write("8")), at(49, none), at(49, get("k", "8")), at(50, get("k", "8")))
	judge(t, "another took its place", checkTTL, "", at(0, write("7")), at(10, write("8")), at(11, get("k", "8")), at(100, none))
	judge(t, "back after another", checkTTL, "has it again", at(0, write("7")), at(10, write("8")), at(11, get("k", "8")), at(12, get("k", "7")))
	judge(t, "refused", checkTTL, "not executed", with(at(0, write("7")), Failed), at(10, get("k", "7")))
	judge(t, "unknown", checkTTL, "", with(at(0, write("8")), Unknown), at(10, none), at(90, get("k", "8")), at(139, get("k", "8")), at(145, none))
	judge(t, "unknown, and late since it was seen", checkTTL, "still has it", with(at(0, write("8")), Unknown), at(90, get("k", "8")), at(143, get("k", "8")))
	judge(t, "kept", checkTTL, "", at(0, write("8")), at(10, get("k", "8"), persist), at(900, get("k", "8")))
	judge(t, "kept, and gone", checkTTL, "was to stay", at(0, write("8")), at(10, get("k", "8"), persist), at(900, none))
	judge(t, "perhaps kept", checkTTL, "", at(0, write("8")), with(at(10, none, persist), Unknown), at(900, get("k", "8")))
	judge(t, "early as the clock was fast", checkTTL, "", at(0, write("7")), wrong(at(200, none), 0, 300))
	judge(t, "earlier than that", checkTTL, "is gone", at(0, write("7")), wrong(at(200, none), 0, 100))
	judge(t, "late as the clock was slow", checkTTL, "", at(0, write("8")), wrong(at(100, get("k", "8")), -100, 0))
	judge(t, "later than that", checkTTL, "still has it", at(0, write("8")), wrong(at(200, get("k", "8")), -100, 0))
}

func TestStreams(t *testing.T) {
	at := func(ms int64, do, value string, got ...string) Op {
		return Op{Call: ms * 1e6, Return: ms*1e6 + 1e5, Outcome: OK, Steps: []Step{{Do: do, Key: "s", Value: value, Got: got}}}
	}
	entries := func(first string, ids ...string) []string { // the entry 3-0 has the value 3
		out := []string{first}
		for _, id := range ids {
			out = append(out, id, "value", strings.TrimSuffix(id, "-0"))
		}
		return out
	}
	add := func(ms int64, v string) Op { return at(ms, "xadd", v, v+"-0") }
	read := func(ms int64, ids ...string) Op { return at(ms, "deliver", "c", entries("s", ids...)...) }
	claim := func(ms int64, ids ...string) Op { return at(ms, "claim", "d", entries("0-0", ids...)...) }
	all := func(ms int64, ids ...string) Op { return at(ms, "claim-all", "last", entries("0-0", ids...)...) }
	ack := func(ms int64, id, got string) Op { return at(ms, "ack", id, got) }
	pending := func(ms int64, ids ...string) Op {
		var got []string
		for _, id := range ids {
			got = append(got, id, "c", "10", "1")
		}
		return at(ms, "pending", "", got...)
	}
	there := func(ms int64, ids ...string) Op { return at(ms, "entries", "", entries("", ids...)[1:]...) }
	judge(t, "sound", checkStreams, "", add(1, "1"), add(2, "2"), read(3, "1-0"), read(4, "2-0"), ack(5, "1-0", "1"), claim(120, "2-0"), ack(121, "1-0", "0"),
		all(130, "2-0"), pending(131, "2-0"), there(132, "1-0", "2-0"))
	judge(t, "unknown outcomes", checkStreams, "", with(add(1, "1"), Unknown), add(2, "2"), with(read(3), Unknown), all(4, "1-0", "2-0"), with(ack(5, "2-0", ""), Unknown),
		pending(6, "1-0"), there(7, "1-0", "2-0"))
	judge(t, "lost", checkStreams, "doesn't have it", add(1, "1"), there(2))
	judge(t, "never delivered", checkStreams, "nobody ever got it", add(1, "1"), all(2))
	judge(t, "delivered twice", checkStreams, "delivered twice", add(1, "1"), read(2, "1-0"), read(3, "1-0"))
	judge(t, "claimed too soon", checkStreams, "could be claimed", add(1, "1"), read(2, "1-0"), claim(50, "1-0"))
	judge(t, "claimed twice at once", checkStreams, "could be claimed", add(1, "1"), read(2, "1-0"), claim(150, "1-0"), claim(160, "1-0"))
	judge(t, "acknowledged and claimed", checkStreams, "was acknowledged", add(1, "1"), read(2, "1-0"), ack(3, "1-0", "1"), claim(150, "1-0"))
	judge(t, "acknowledged and pending", checkStreams, "is pending", add(1, "1"), read(2, "1-0"), ack(3, "1-0", "1"), pending(4, "1-0"))
	judge(t, "not pending any more", checkStreams, "isn't pending", add(1, "1"), read(2, "1-0"), pending(4))
	judge(t, "not pending when acknowledged", checkStreams, "0 of 1 XACKs", add(1, "1"), read(2, "1-0"), ack(3, "1-0", "0"))
	judge(t, "removed twice", checkStreams, "2 of 2 XACKs", add(1, "1"), read(2, "1-0"), ack(3, "1-0", "1"), ack(4, "1-0", "1"))
	judge(t, "pending for nobody", checkStreams, "nobody got it", add(1, "1"), pending(2, "1-0"))
	judge(t, "refused", checkStreams, "not executed", with(add(1, "1"), Failed), read(2, "1-0"))
	judge(t, "added twice", checkStreams, "is in the entries", at(1, "xadd", "1", "1-0"), at(2, "entries", "", "1-0", "value", "1", "5-0", "value", "1"))
	judge(t, "IDs fall", checkStreams, "has the ID", at(1, "xadd", "1", "10-0"), at(2, "xadd", "2", "9-5"))
}

// TestGroupTimes: a clock that was fast counts until the others have come as far, and one that was slow as long as it was.
func TestGroupTimes(t *testing.T) {
	g := groupTimes{{from: 100, to: 200, high: 50}, {from: 300, to: 400, low: -50}}
	ops := []Op{{Call: 80, Return: 90}, {Call: 110, Return: 120}, {Call: 210, Return: 220}, {Call: 260, Return: 270}, {Call: 290, Return: 310}, {Call: 410, Return: 420}}
	g.mark(ops)
	got := ""
	for _, o := range ops {
		got += fmt.Sprint(o.Clocks)
	}
	if want := "[][110 170][210 250][][240 310][]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestOutages: a time without answers counts for the fault in which it began.
func TestOutages(t *testing.T) {
	var ops []Op
	for _, at := range []int64{1000, 1100, 1200, 5000, 5100, 5200} {
		o := txn(0, get("x", "1"))
		o.Return = at * 1e6
		ops = append(ops, o)
	}
	got := outages(ops, []span{{name: "kill", from: 1150e6, to: 2000e6}, {name: "slow", from: 3000e6, to: 4000e6}, {name: "pause", from: 5050e6, to: 5150e6}})
	if want := "map[kill:[3.8s] pause:[100ms]]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}

func turn(value string, n int, list ...string) Step {
	return Step{Do: "turn", Key: "t", Value: value, Got: append([]string{fmt.Sprint(n)}, list...)}
}

func look(n int, values ...string) Step {
	return Step{Do: "look", Key: "t", Got: append([]string{fmt.Sprint(n)}, values...)}
}

func TestTurns(t *testing.T) {
	a, b, c, d := turn("a", 1, "a"), turn("b", 2, "b"), turn("c", 3, "c"), turn("d", 4, "a", "d")
	judge(t, "in order", checkTurns, "", txn(1, a), txn(2, b), txn(3, look(2, "a", "b")), txn(4, c), txn(5, d), txn(6, look(4, "a", "b", "c", "d")))
	judge(t, "an unknown one has run", checkTurns, "", txn(1, a), with(txn(2, turn("x", 0)), Unknown), txn(3, c), txn(4, look(3, "a", "x", "c")))
	judge(t, "half done", checkTurns, "there are 1 values", txn(1, a), txn(2, b), txn(3, look(2, "a")))
	judge(t, "half of a view is older", checkTurns, "is that of", txn(1, a), txn(2, b), txn(3, look(2, "a", "none")))
	judge(t, "a mark is left", checkTurns, "left over", txn(1, a), txn(2, look(1, wrongMark)))
	judge(t, "lost", checkTurns, "came to 1", txn(1, a), txn(2, b), txn(3, look(1, "a")))
	judge(t, "twice", checkTurns, "is that of", txn(1, a), txn(2, turn("b", 1, "b")))
	judge(t, "refused and done", checkTurns, "wasn't executed", txn(1, a), with(txn(2, turn("x", 0)), Failed), txn(3, look(2, "a", "x")))
}
