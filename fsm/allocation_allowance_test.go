package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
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

// TestScriptRefusalTellsOfWrites checks that the error claims that nothing was executed only if the
// script has left no write.
func TestScriptRefusalTellsOfWrites(t *testing.T) {
	for _, first := range []string{"'INCR'", "'GET'"} {
		for _, second := range []string{"'SETRANGE', 'a', 9000000, 'x'", "'SUNION', 'set'"} {
			p := newPair(t, plain)
			p.level = rules.Newest
			p.doWords("SADD set " + strings.Repeat("x", 4<<20))
			script := fmt.Sprintf("redis.call(%s, 'n') redis.call(%s)", first, second)
			reply := string(p.apply(0, Allowance(1<<20), p.op("EVAL", script, "0")))
			untouched := p.doWords("EXISTS n") == ":0\r\n"
			if !strings.HasPrefix(reply, "-OOM") || strings.Contains(reply, "nothing was executed") != untouched {
				t.Errorf("%s: replied %q; untouched: %v", script, reply, untouched)
			}
			p.compare()
		}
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
		"SUNIONSTORE new large small": 1, "SUNIONSTORE large large small": 1, "SDIFF small large": 0, "SETBIT new 9000000 1": 1,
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
	before, large := dump(p.leader.ks), strings.Repeat("x", 4<<20)
	for _, tx := range [][]Op{
		{p.op("INCR", "{k}n"), p.op("COPY", "{k}a", "{k}b"), p.op("DEL", "{k}a")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("COPY", "{k}t", "{k}b"), p.op("DEL", "{k}t")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("COPY", "{k}t", "{k}b"), p.op("FLUSHDB")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("SETRANGE", "{k}a", "7000000", "x")},
		{p.op("SET", "{k}t", large), p.op("COPY", "{k}t", "{k}b")},
		{p.op("SET", "{k}t", large), p.op("RENAME", "{k}t", "{k}a"), p.op("COPY", "{k}a", "{k}b")},
		{p.op("RENAME", "{k}a", "{k}t"), p.op("EXPIRE", "{k}t", "0"), p.op("SET", "{k}t", large), p.op("COPY", "{k}t", "{k}b")},
		{p.op("DEL", "{k}a"), p.op("SET", "{k}t", large), p.op("COPY", "{k}t", "{k}b")},
		{p.op("SET", "{k}t", large[:2<<20]), p.op("COPY", "{k}t", "{k}b"), p.op("COPY", "{k}t", "{k}c"), p.op("COPY", "{k}t", "{k}d")},
		{p.op("SADD", "{k}t", large), p.op("SUNIONSTORE", "{k}t", "{k}t", "{k}b")},
	} {
		reply := p.apply(0, Allowance(5<<20), Op{Tx: tx, Slot: -1})
		if p.compare(); string(reply) != "-"+errTxNoMemory+"\r\n" || dump(p.leader.ks) != before {
			t.Fatalf("after %s, the reply is %q, or the keys have changed", tx[0].Args[0], reply)
		}
	}
}

// TestEstimatesFollowAllocations compares the needs of commands with what they really allocate, which
// includes the garbage of growing tables.
func TestEstimatesFollowAllocations(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	var packed string
	for i := range 100 {
		var numbers, points, values strings.Builder
		for j := i * 500; j < (i+1)*500; j++ {
			fmt.Fprint(&numbers, " ", j)
			fmt.Fprintf(&points, " 0.%03d 0.%02d %d", j%500, i, j)
			fmt.Fprintf(&values, " v%d %0300d", j, j)
		}
		packed += fmt.Sprint(" s", i)
		for _, head := range []string{fmt.Sprint("SADD s", i), "SADD set", "RPUSH list"} {
			p.doWords(head + numbers.String())
		}
		p.doWords("GEOADD z" + points.String())
		p.doWords("MSET" + values.String())
	}
	p.apply(0, slices.Repeat([]Op{p.op("XADD", "stream", "1-*", "f", "1")}, 50000)...)
	p.doWords("XGROUP CREATE stream g 0")
	for _, line := range []string{
		"SUNIONSTORE o" + packed, "ZUNIONSTORE o 100" + packed, "ZUNIONSTORE o 1 z", "ZINTERSTORE o 2 set z", "SDIFFSTORE o set s1",
		"ZUNIONSTORE o 8 z set z set z set z set", "SUNIONSTORE o set set set set set set set set",
		"ZDIFFSTORE o 2 s1 z", "ZRANGESTORE o z 0 9", "ZRANGESTORE o z 0 -1", "SORT list LIMIT 0 9 STORE o", "SORT list GET v* STORE o",
		"SORT z BY none LIMIT 5 9 GET v* STORE o", "GEORADIUS z 0 0 500 km STORE o", "GEORADIUSBYMEMBER z 7 500 km COUNT 9 STORE o",
		"GEOSEARCHSTORE o z FROMMEMBER 7 BYRADIUS 1 km", "LMOVEM list o LEFT LEFT COUNT 40000 OBO", "XREADGROUP GROUP g c STREAMS stream >",
	} {
		p.doWords("DEL o")
		op := p.op(strings.Fields(line)...)
		estimate, used := p.leader.Demand(&op), p.leader.Used()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p.apply(0, op)
		runtime.ReadMemStats(&after)
		const replicas, slack = 2, 1 << 20
		allocated, stored := int64(after.TotalAlloc-before.TotalAlloc)/replicas, p.leader.Used()-used
		if stored > estimate || allocated > 6*estimate+slack || estimate > 3*allocated+slack {
			t.Errorf("%.50s: estimated %d bytes, allocated %d and stored %d", line, estimate, allocated, stored)
		}
	}
}

// TestRollbackOfPatches undoes random writes to long strings.
func TestRollbackOfPatches(t *testing.T) {
	p, r := newPair(t, plain), rand.New(rand.NewPCG(seeds.New(t), 0))
	p.level = rules.Newest
	writes := []string{"SETBIT K N 1", "SETRANGE K N text", "APPEND K N", "BITFIELD K INCRBY i64 N N SET u8 #N 7", "SETBIT K x 1",
		"EXPIRE K N", "EXPIRE K 0", "PERSIST K", "RENAME K {k}1", "RENAME {k}1 K", "DEL K", "SET K N", "COPY K {k}1 REPLACE"}
	state := func() string { // A rollback may change the order of keys.
		return string(p.apply(0, p.op("MGET", "{k}0", "{k}1", "{k}t"), p.op("PEXPIRETIME", "{k}0"), p.op("PEXPIRETIME", "{k}1")))
	}
	for range seeds.Rounds(200) {
		p.doWords("SETRANGE {k}0 70000 x")
		p.doWords("SETRANGE {k}1 70000 y")
		var tx []Op
		for range 1 + r.IntN(8) {
			words := strings.NewReplacer(" K", fmt.Sprint(" {k}", r.IntN(2)), " N", fmt.Sprint(" ", r.IntN(90000)), "#N", "#80000")
			tx = append(tx, p.op(strings.Fields(words.Replace(writes[r.IntN(len(writes))]))...))
		}
		before := state()
		failing := append(slices.Clone(tx), p.op("SETRANGE", "{k}t", "3000000", "x"), p.op("COPY", "{k}t", "{k}u"))
		p.apply(0, Allowance(5<<20), Op{Tx: failing, Slot: -1})
		if p.compare(); state() != before || p.leader.ks.Used() != p.leader.ks.Recount() {
			t.Fatalf("the keys have changed after %v", tx)
		}
		p.apply(0, Op{Tx: tx, Slot: -1})
	}
}

// TestSavepointDoesNotCopyBitmaps patches a string that is larger than the allowance.
func TestSavepointDoesNotCopyBitmaps(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("SETRANGE {k}a 8000000 x")
	first := func() *byte { return &p.leader.probe(0, nil, p.leader.now).Peek([]byte("{k}a")).Str(nil)[0] }
	before := first()
	reply := p.apply(0, Allowance(5<<20), Op{Slot: -1, Tx: []Op{p.op("SET", "{k}t", "1"), p.op("COPY", "{k}t", "{k}u"),
		p.op("SETBIT", "{k}a", "1", "1"), p.op("EXPIRE", "{k}a", "99"), p.op("SETBIT", "{k}a", "2", "1")}})
	if reply[0] != '*' || first() != before {
		t.Errorf("the string was copied, or the transaction refused: %q", reply)
	}
}

// TestAllowanceCountsPatches overwrites a long string in parts, which the savepoint must keep.
func TestAllowanceCountsPatches(t *testing.T) {
	for patches, refused := range map[int]bool{10: false, 70: true} {
		p := newPair(t, plain)
		p.level = rules.Newest
		p.doWords("SETRANGE {k}a 8000000 x")
		tx := []Op{p.op("SET", "{k}t", "1"), p.op("COPY", "{k}t", "{k}u")}
		tx = append(tx, slices.Repeat([]Op{p.op("SETRANGE", "{k}a", "0", strings.Repeat("y", 100000))}, patches)...)
		reply := p.apply(0, Allowance(5<<20), Op{Slot: -1, Tx: tx})
		if p.compare(); (string(reply) == "-"+errTxNoMemory+"\r\n") != refused {
			t.Errorf("%d patches: %.60q", patches, reply)
		}
	}
}

// TestSendSharedSources checks that a value stays in its shard only if it is copied once.
func TestSendSharedSources(t *testing.T) {
	p := newPair(t, plain)
	for source, stays := range map[string]bool{"a": false, "c": true} {
		keys := []NeededKey{{Key: []byte("a"), MayStay: true, Tied: true}, {Key: []byte("x"), MayStay: true}}
		SendSharedSources(keys, []*Op{{Tx: []Op{p.op("COPY", "a", "b"), p.op("COPY", source, "d"), p.op("INCR", "x")}}})
		if keys[0].MayStay != stays || !keys[1].MayStay {
			t.Errorf("with a second copy of %s: %+v", source, keys)
		}
	}
}

// TestScriptPaysForGrowth extends a long string many times.
func TestScriptPaysForGrowth(t *testing.T) {
	for _, write := range []string{"'APPEND', 'a', 'x'", "'SETRANGE', 'a', 1e7 + i, 'x'", "'SETBIT', 'a', 8e7 + 8 * i, 1"} {
		p := newPair(t, plain)
		p.level = rules.Newest
		p.doWords("SETRANGE a 10000000 x")
		script := "for i = 1, 20000 do redis.call(" + write + ") end return redis.call('STRLEN', 'a')"
		if reply := p.apply(0, p.op("EVAL", script, "1", "a")); string(reply) != ":10020001\r\n" {
			t.Errorf("%s: %q", write, reply)
		}
	}
}

// TestScriptPaysForWork compares commands that use a part of a large value with those that scan it.
func TestScriptPaysForWork(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("SETRANGE b 1000000 x")
	p.doWords("XGROUP CREATE x g 0 MKSTREAM")
	p.doWords("JSON.SET j $ []")
	p.apply(0, p.op("EVAL", `for i = 1, 5000 do local m = cjson.encode(i .. string.rep('x', 200))
		redis.call('RPUSH', 'l', m) redis.call('ZADD', 'z', 0, m) redis.call('XADD', 'x', i, 'f', m)
		for k = 0, 9 do redis.call('TS.ADD', 't', 10 * i + k, math.random()) end
		redis.call('HSET', 'h', i, m) redis.call('JSON.ARRAPPEND', 'j', '$', m) end`, "0"))
	budget := Op{Cmd: writeNamed("#BUDGET"), Slot: -1, Args: bytes.Fields([]byte("#budget 1000000 100000000"))}
	for line, scans := range map[string]bool{
		"LINDEX l -1": false, "LRANGE l 0 0": false, "LSET l 0 x": false, "LPOS l x MAXLEN 5": false, "HSCAN h 0": false,
		"ZRANGEBYLEX z - + LIMIT 0 1": false, "XPENDING x g": false, "BITCOUNT b 0 9": false, "JSON.GET j $[7]": false,
		"XTRIM x MAXLEN 9999": false, "XTRIM x MAXLEN 0 ACKED": true, "TS.RANGE t 1 5": false, "TS.RANGE t - + FILTER_BY_VALUE 0 0": true,
		"LPOS l y": true, "LREM l 1 y": true, "BITCOUNT b": true, "BITPOS b 1": true, "HSCAN h 0 MATCH y COUNT 9999": true,
	} {
		args := append([]string{"EVAL", "for i = 1, 400 do redis.call(unpack(ARGV)) end", "0"}, strings.Fields(line)...)
		if reply := p.apply(0, budget, p.op(args...)); strings.Contains(string(reply), "more steps") != scans || (reply[0] == '-') != scans {
			t.Errorf("%s: %q", line, reply)
		}
	}
}

// TestDenyGrowth checks the commands that a full process refuses last.
func TestDenyGrowth(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("HSET h f v")
	p.doWords("XGROUP CREATE x g 0 MKSTREAM")
	for _, line := range []string{"EXPIRE h 99", "HEXPIRE h 99 FIELDS 1 f", "RENAME h h", "XREADGROUP GROUP g c STREAMS x >", "DEL k"} {
		words := strings.Fields(line)
		script := p.op(append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, words...)...)
		for _, op := range []Op{p.op(words...), script, {Slot: -1, Tx: []Op{p.op(words...)}}} {
			late, early := string(p.apply(0, DenyMemory(), DenyGrowth(), op)), string(p.apply(0, DenyMemory(), op))
			if p.compare(); strings.Contains(late, "OOM") == (words[0] == "DEL") || early[0] == '-' {
				t.Errorf("%s: %q in the reserve, and %q before it", line, late, early)
			}
		}
	}
}

// TestDenyGrowthInScripts checks scripts that maxmemory never refuses, because they begin with a
// deletion or have the flag allow-oom.
func TestDenyGrowthInScripts(t *testing.T) {
	const push = "return redis.call('RPUSH', 'log', string.rep('x', 300))"
	for script, grows := range map[string]bool{
		"redis.call('DEL', 'small') " + push: true,
		"#!lua flags=allow-oom\n" + push:     true,
		"redis.call('DEL', 'large') " + push: false,
		"redis.call('FLUSHALL') " + push:     false,
	} {
		for _, inTx := range []bool{false, true} {
			p := newPair(t, plain)
			p.level = rules.Newest
			p.doWords("SET small 1")
			p.doWords("SETRANGE large 200000 x")
			op := p.op("EVAL", script, "0")
			if inTx {
				op = Op{Slot: -1, Tx: []Op{op}}
			}
			reply := string(p.apply(0, DenyMemory(), DenyGrowth(), Allowance(40000), op))
			p.compare()
			unchanged := string(p.apply(0, p.op("EXISTS", "small", "large"), p.op("EXISTS", "log"))) == ":2\r\n:0\r\n"
			if strings.Contains(reply, "OOM") != grows || unchanged != grows {
				t.Errorf("%q, in a transaction: %t: reply %q, unchanged: %t", script, inTx, reply, unchanged)
			}
		}
	}
}

// TestDenyGrowthOfReplies checks that an exhausted process keeps no more replies for ONCE, but still
// answers retries.
func TestDenyGrowthOfReplies(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	del := func(id string) Op { return p.op("ONCE", id, string(OnceHead(2, 60000, 1<<20, "")), "DEL", "k") }
	p.doWords("SET k v")
	p.apply(0, DenyMemory(), del("a"))
	if reply := string(p.apply(0, DenyMemory(), DenyGrowth(), del("a"), del("b"))); !strings.HasPrefix(reply, ":1\r\n-OOM") {
		t.Errorf("a retry and a new command: %q", reply)
	}
}

// TestScriptCacheWithinAllowance sends scripts that all differ, first with EVAL and then with SCRIPT LOAD.
func TestScriptCacheWithinAllowance(t *testing.T) {
	const free = 64 << 20
	p := newPair(t, plain)
	p.level = rules.Newest
	text := func(i int) string { return fmt.Sprint("return 1 --", i, strings.Repeat("x", 100<<10)) }
	for i := range 100 {
		if reply := string(p.apply(0, Allowance(free), p.op("EVAL", text(i), "0"))); reply != ":1\r\n" {
			t.Fatalf("EVAL: %q", reply)
		}
	}
	if n := p.leader.Scripting.Footprint(); n > free/4 {
		t.Errorf("EVAL has cached %d bytes", n)
	}
	load := Unit{Ops: []Op{p.op("SCRIPT", "LOAD", text(100))}}
	if reply := p.apply(0, DenyGrowth(), Allowance(free), load.Ops[0]); reply[0] != '-' || !load.NeedsAllowance() {
		t.Errorf("SCRIPT LOAD in an exhausted process: %q", reply)
	}
	if reply := p.apply(0, Allowance(4<<20), p.op("SCRIPT", "LOAD", text(100))); reply[0] != '$' {
		t.Errorf("SCRIPT LOAD after the data has grown: %q", reply)
	}
	p.compare()
}

// TestCompilingWithinAllowance sends code whose syntax tree is far larger than its text.
func TestCompilingWithinAllowance(t *testing.T) {
	code := "return #{" + strings.Repeat("{1,2},", 20_000) + "}"
	library := "#!lua name=l\nredis.register_function('f', function() " + code + " end)"
	for _, args := range [][]string{{"EVAL", code, "0"}, {"SCRIPT", "LOAD", code}, {"FUNCTION", "LOAD", library}} {
		p := newPair(t, plain)
		p.level = rules.Newest
		short, enough := string(p.apply(0, Allowance(5<<20), p.op(args...))), string(p.apply(0, Allowance(500<<20), p.op(args...)))
		if p.compare(); !strings.HasPrefix(short, "-OOM") || enough[0] == '-' || p.leader.Scripting.Footprint() < 5<<20 {
			t.Errorf("%s: %q with little memory, and %q with enough", args[0], short, enough)
		}
	}
}

// TestDenyGrowthOfRewrites checks removals that build a new version of their value.
func TestDenyGrowthOfRewrites(t *testing.T) {
	p := newPair(t, plain)
	p.level = rules.Newest
	p.doWords("JSON.SET j $ [1,2,3]")
	p.doWords("TS.ADD t 1 1")
	for _, line := range []string{"JSON.ARRPOP j", "JSON.ARRTRIM j $ 0 0", "JSON.DEL j $[0]", "JSON.CLEAR j", "TS.DEL t 0 9", "JSON.DEL j $"} {
		words := strings.Fields(line)
		script := p.op(append([]string{"EVAL", "redis.call('DEL', 'k') return redis.call(unpack(ARGV))", "0"}, words...)...)
		first := p.op(append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, words...)...)
		for _, op := range []Op{p.op(words...), first, script} {
			reply := string(p.apply(0, DenyMemory(), DenyGrowth(), Allowance(4<<20), op))
			if p.compare(); strings.Contains(reply, "OOM") == (line == "JSON.DEL j $") {
				t.Errorf("%s %s: %q", op.Cmd.Name, line, reply)
			}
		}
	}
}

// TestManySmallAllocations runs transactions whose commands each add too little to have an
// estimate.
func TestManySmallAllocations(t *testing.T) {
	for name, c := range map[string]struct{ prepare, repeated string }{
		"HyperLogLogs": {"for i = 1, 9999 do redis.call('PFADD', 'h', i) end", "PFMERGE d%d h"},
		"conversions":  {"for i = 1, 500 do redis.call('SADD', 's', i) end for i = 0, 499 do redis.call('COPY', 's', 's' .. i) end", "SADD s%d x"},
		"deliveries": {"for i = 1, 200 do redis.call('XADD', 's', i, 1, 1) end for i = 0, 499 do redis.call('XGROUP', 'CREATE', 's', i, 0) end",
			"XREADGROUP GROUP %d c COUNT 1000 STREAMS s >"},
	} {
		for allowance, fits := range map[int64]bool{2 << 20: false, 60 << 20: true} {
			p := newPair(t, plain)
			p.level = rules.Newest
			p.apply(0, p.op("EVAL", c.prepare, "0"))
			tx, before := Op{Slot: -1}, p.leader.ks.Used()
			for i := range 500 {
				tx.Tx = append(tx.Tx, p.op(strings.Fields(fmt.Sprintf(c.repeated, i))...))
			}
			reply := p.apply(0, Allowance(allowance), tx)
			if refused := string(reply) == "-"+errTxNoMemory+"\r\n"; refused == fits || refused != (p.leader.ks.Used() == before) {
				t.Errorf("%s with %d bytes: %.80q", name, allowance, reply)
			}
			p.compare()
		}
	}
}

// TestDeliveryFromManyStreams has a COUNT that is small for each stream, but not for all together.
func TestDeliveryFromManyStreams(t *testing.T) {
	for level, fits := range map[rules.Level]bool{rules.CountedMemory - 1: true, rules.CountedMemory: false} {
		p := newPair(t, plain)
		p.level = level
		p.apply(0, p.op("EVAL", "for _, s in ipairs{'a', 'b', 'c'} do for i = 1, 999 do redis.call('XADD', s, i, 1, 1) end "+
			"redis.call('XGROUP', 'CREATE', s, 'g', 0) end", "0"))
		reply := p.apply(0, Allowance(200_000), p.op(strings.Fields("XREADGROUP GROUP g c COUNT 1000 STREAMS a b c > > >")...))
		if (reply[0] == '*') != fits {
			t.Errorf("at level %d: %.80q", level, reply)
		}
	}
}
