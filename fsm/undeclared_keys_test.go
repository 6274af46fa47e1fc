package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// evalOp returns a call of a script with one key, b, which the group of shardOf has.
func evalOp(text string, args ...string) Op {
	words := [][]byte{[]byte("EVAL"), []byte(text), []byte("1"), []byte("b")}
	for _, a := range args {
		words = append(words, []byte(a))
	}
	return Op{Cmd: findWrite(words), Args: words, Slot: 3300}
}

// wantedNames returns the keys that a reply wants, as the database and the name.
func wantedNames(reply []byte) string {
	w := WantsOf(reply)
	if w == nil {
		return ""
	}
	var names []string
	for _, k := range w.Keys {
		names = append(names, fmt.Sprintf("%d:%s:%t", k.DB, k.Key, k.Writes))
	}
	return strings.Join(names, " ")
}

// TestScriptWantsKeys: a script that uses keys of other groups has done nothing, and says which.
func TestScriptWantsKeys(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"it only reads", "return redis.call('get', 'a')", "0:a:false"},
		{"it writes one", "return redis.call('set', 'a', 1)", "0:a:true"},
		{"it has written before", "redis.call('incr', KEYS[1]) redis.call('set', '{b}2', 1) redis.call('del', '{b}list') return redis.call('get', 'a')", "0:a:false"},
		{"it goes on as if there was none", "if redis.call('incr', 'a') == 1 then redis.call('select', 3) return redis.call('mget', 'b', 'd', 'e') end", "0:a:true 3:d:false 3:e:false"},
		{"it doesn't mind errors", "redis.pcall('lpush', 'a', 1) redis.pcall('incr', 'a') return redis.call('incr', 'd')", "0:a:true 0:d:true"},
		{"it never ends without them", "while redis.call('exists', 'a') == 0 do end", "0:a:false"},
		{"several", "for i = 1, 20 do redis.call('set', 'job:' .. i, i) end", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := shardOf(t)
			p.doWords("SET b 5 EX 100")
			p.doWords("RPUSH {b}list x y z")
			before := dump(p.leader.ks)
			r := p.apply(0, evalOp(c.script))
			if names := wantedNames(r); names != c.want && (c.want != "" || !strings.Contains(names, "0:job:")) {
				t.Errorf("%.200q wants %q, not %q", r, names, c.want)
			}
			if len(p.events[0]) > 0 {
				t.Errorf("others have heard %q", p.events[0])
			}
			if after := dump(p.leader.ks); after != before {
				t.Errorf("the keys were\n%s\nand are\n%s", before, after)
			}
			p.compare()
		})
	}
}

// TestScriptWantsKeysInTransaction: a transaction is undone as a whole.
func TestScriptWantsKeysInTransaction(t *testing.T) {
	p := shardOf(t)
	tx := Op{Tx: []Op{writeOp("SET b 7"), evalOp("return redis.call('get', 'a')"), writeOp("INCR b")}, Slot: 3300}
	if r := p.apply(0, tx); wantedNames(r) != "0:a:false" || p.doWords("GET b") != "$-1\r\n" {
		t.Errorf("%q, and b is %q", r, p.doWords("GET b"))
	}
	p.compare()
}

func writeOp(line string) Op {
	var words [][]byte
	for w := range strings.FieldsSeq(line) {
		words = append(words, []byte(w))
	}
	return Op{Cmd: findWrite(words), Args: words, Slot: 3300}
}

// TestScriptCantWant: nobody takes what a script replies for keys that it wants.
func TestScriptCantWant(t *testing.T) {
	p := shardOf(t)
	p.level = rules.TypedResults - 1 // See TestRepliesAreNotResults for later levels.
	if r := p.apply(0, evalOp("return redis.error_reply('WANTS AQAAAWEA')")); string(r) != "-ERR WANTS AQAAAWEA\r\n" {
		t.Errorf("%q", r)
	}
}

// TestScriptCannotRequestRetry checks that a script which has written is never run again because of
// the error that it returns.
func TestScriptCannotRequestRetry(t *testing.T) {
	p := shardOf(t)
	p.level = rules.TypedResults - 1
	for _, text := range []string{errNoScript, Strayed, "ERR " + scriptNeedsHold} {
		reply := p.apply(0, evalOp("redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])", text))
		if RunsAgain(reply) || !strings.HasPrefix(string(reply), "-"+text) {
			t.Errorf("the script returned %q, and the reply is %q", text, reply)
		}
	}
	p.compare()
}

// TestScriptsAreUndone: whatever commands a script has run, all keys are what they were if it wants one that isn't here.
func TestScriptsAreUndone(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	p := shardOf(t)
	g := newGenerator(r)
	ran := 0
	for range 3000 {
		op := g.op()
		if op.Cmd == nil || op.Cmd.Write == nil || op.Cmd.RunsScript() || op.Cmd.Name == "ONCE" || len(op.Cmd.Keys) == 0 {
			continue
		}
		words := make([]string, len(op.Args))
		for i, a := range op.Args {
			words[i] = string(a)
		}
		p.now++
		before := dump(p.leader.ks)
		for range 2 {
			reply := p.apply(0, evalOp("redis.pcall(unpack(ARGV)) redis.pcall(unpack(ARGV)) return redis.call('get', 'a')", words...))
			if WantsOf(reply) == nil {
				t.Fatalf("%q: %.200q", words, reply)
			}
		}
		if after := dump(p.leader.ks); after != before {
			t.Fatalf("%q changed the keys from\n%s\nto\n%s", words, before, after)
		}
		u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
		ran += len(u.Ops)
		p.apply(0, op) // and so there is more next time
	}
	if ran < 500 {
		t.Errorf("only %d commands", ran)
	}
	p.compare()
}

// TestSortWantsKeys: SORT finds keys of other groups by BY and GET, if it isn't in a transaction that writes.
func TestSortWantsKeys(t *testing.T) {
	p := shardOf(t)
	p.doWords("RPUSH b 3 1 2")
	p.doWords("SET {b}w1 9")
	for _, c := range []struct{ line, want string }{
		{"SORT b BY w*", "0:w1:false"},
		{"SORT b GET {b}w*", ""},
		{"SORT b BY w* GET {b}w* STORE {b}s", "0:w1:false"},
		{"SORT_RO b BY {b}w* GET k*->f", "0:k1:false"},
	} {
		op := writeOp(c.line)
		if op.Cmd = lookupCommand(op.Args).For(op.Args); op.Cmd == nil {
			t.Fatal(c.line)
		}
		if r := p.apply(0, op); wantedNames(r) != c.want {
			t.Errorf("%s: %q wants %q, not %q", c.line, r, wantedNames(r), c.want)
		}
		if op.Cmd.Write != nil {
			continue
		}
		u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
		if p.leader.Read(u, p.now, 1); wantedNames(u.Reply.Buf) != c.want {
			t.Errorf("%s as a read: %q wants %q, not %q", c.line, u.Reply.Buf, wantedNames(u.Reply.Buf), c.want)
		}
		if r := p.apply(0, Op{Tx: []Op{writeOp("INCR {b}n"), op}, Slot: 3300}); c.want != "" && !strings.Contains(string(r), "ERR SORT needs keys by BY or GET that another shard has") {
			t.Errorf("%s in a transaction: %q", c.line, r)
		}
	}
	p.compare()
}

// TestScriptAsksForAllKeys: what other groups have said counts beside the keys of the group, and those that are lent.
func TestScriptAsksForAllKeys(t *testing.T) {
	for _, c := range []struct{ command, want string }{
		{"DBSIZE", ":7\r\n"},
		{"KEYS *", "*7\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nd\r\n$1\r\ny\r\n$1\r\nz\r\n$4\r\n{b}x\r\n$4\r\n{b}y\r\n"},
		{"SCAN 0 MATCH {b}* COUNT 1", "*2\r\n$1\r\n0\r\n*2\r\n$4\r\n{b}x\r\n$4\r\n{b}y\r\n"},
		{"SCAN 0 TYPE list", "*2\r\n$1\r\n0\r\n*0\r\n"},
	} {
		t.Run(c.command, func(t *testing.T) {
			p := shardOf(t)
			p.doWords("SET b 1")
			p.doWords("SET {b}x 1")
			words := strings.Fields(c.command)
			op := evalOp("redis.call('set', '{b}y', 1) return redis.call(unpack(ARGV))", words...)
			r := p.apply(0, op)
			w := WantsOf(r)
			if w == nil || len(w.Questions) != 1 || len(w.Keys) != 0 || p.doWords("EXISTS {b}y") != ":0\r\n" {
				t.Fatalf("%q wants %+v", r, w)
			}
			all := [][]byte{[]byte("a"), []byte("d"), []byte("z"), []byte("y")} // of the other group, unless a pattern or a type leaves them out
			if strings.HasPrefix(c.command, "SCAN") {
				all = nil
			}
			seen := SeenSteps(&w.Questions[0], []Answer{{Slot: 100, Keys: 2}, {Slot: 9000, Keys: 4, Names: all}})
			if len(seen) != 2 {
				t.Fatalf("%d steps are in front", len(seen))
			}
			if r := string(p.apply(0, Prefixed(op, seen))); r != "*3\r\n+OK\r\n+OK\r\n"+c.want {
				t.Errorf("%q, not %q", r, c.want)
			}
			p.compare()
		})
	}
}

// TestWorkersWantKeysTogether: scripts that take the next element of one list, and use a key that is named after it, find out together which keys
// they need; those in front that want none have run.
func TestWorkersWantKeysTogether(t *testing.T) {
	groups := lendingGroups(t, Options{Shard: true})
	g, other, home := groups[0], groups[1], groups[2]
	wait, own := g.key("wait"), home.key("own")
	jobs := []string{other.key("a"), other.key("b"), other.key("c")}
	g.run(lendingNow, step(t, 0, "RPUSH", wait, jobs[0], jobs[1], jobs[2]))
	take := step(t, 0, "EVAL", "local id = redis.call('lpop', KEYS[1]) redis.call('incr', KEYS[2]) return redis.call('incr', id)", "2", wait, own)
	first := step(t, 0, "INCR", own)
	tx := txOf(1)
	loans := []Loan{g.lend(lendingNow, tx, needed(0, true, wait)...)}
	heard := home.together(nil, tx, loans, take, first, take, take)
	for i, job := range []string{jobs[0], "", jobs[1], jobs[2]} {
		w := WantsOf([]byte("-" + strings.TrimSuffix(strings.TrimPrefix(heard[i], "1 -"), " ") + "\r\n"))
		if job == "" && !strings.HasPrefix(heard[i], fmt.Sprint(TxAgain, " ")) || job != "" && (w == nil || len(w.Keys) != 1 || string(w.Keys[0].Key) != job) {
			t.Errorf("client %d wants %q, and hears %q", i, job, heard[i])
		}
	}
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	if number == 0 || len(changed) > 0 {
		t.Errorf("home owes %d, %v", number, changed)
	}
	g.run(lendingNow, TakeBack(tx.ID, number, changed))
	home.run(lendingNow, Paid(tx.ID, g.id))

	tx = txOf(2)
	loans = []Loan{g.lend(lendingNow, tx, needed(0, true, wait)...), other.lend(lendingNow, tx, needed(0, true, jobs...)...)}
	home.hear("with all keys", home.together(nil, tx, loans, take, first, take, take), "1 :1 ", "1 :2 ", "1 :1 ", "1 :1 ")
	home.want(lendingNow, step(t, 0, "GET", own), "$1\r\n4\r\n")
}

// TestClusterScriptsWantKeys: scripts of a cluster use keys of other groups if the operator lets them, which the entry says.
func TestClusterScriptsWantKeys(t *testing.T) {
	lets := true
	g := lendingGroups(t, Options{Cluster: true, AnyKey: func() bool { return lets }})[0]
	mine, far := g.key("k"), "far0"
	for i := 0; g.slots().Has(hashslot.Of([]byte(far))); i++ {
		far = fmt.Sprint("far", i)
	}
	op := step(t, 0, "EVAL", "redis.call('incr', KEYS[1]) return redis.call('get', ARGV[1])", "1", mine, far)
	if r := g.run(lendingNow, append(g.lead.Scripting.AnyKey(), op)...); wantedNames([]byte(strings.TrimPrefix(r, "+OK\r\n"))) != "0:"+far+":false" {
		t.Errorf("%q", r)
	}
	g.want(lendingNow, step(t, 0, "GET", mine), "$-1\r\n")
	lets = false
	if r := g.run(lendingNow, append(g.lead.Scripting.AnyKey(), op)...); !strings.Contains(r, errScriptNonLocal) {
		t.Errorf("%q", r)
	}
}

// Key names from other shards reach the replicas through the log, so the log must keep every byte.
func TestKeysOfOtherShardsAreBinarySafe(t *testing.T) {
	p := shardOf(t)
	op := evalOp("local keys = redis.call('KEYS', '*') redis.call('RPUSH', KEYS[1], unpack(keys)) return #keys")
	w := WantsOf(p.apply(0, op))
	if w == nil || len(w.Questions) != 1 {
		t.Fatalf("the script wants %+v", w)
	}
	names := [][]byte{[]byte("two words"), []byte("line\r\nbreak"), []byte("\x00\t\xff")}
	seen := SeenSteps(&w.Questions[0], []Answer{{Slot: 9000, Keys: len(names), Names: names}})
	if got, want := string(p.apply(0, Prefixed(op, seen))), "*2\r\n+OK\r\n:3\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	p.compare()
}
