package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// lendingGroup is a group with a third of the slots: a replica that proposes, and one that gets the entries' text.
type lendingGroup struct {
	t         *testing.T
	id        uint32
	lead, far *Machine
	events    []string // of the last entry, on lead
	last      []byte   // entry
	seed      uint64   // of the entries
}

// lendingNow is the time of all groups, Unix ms.
const lendingNow = 1_700_000_000_000

func newLendingGroups(t *testing.T) (groups [3]*lendingGroup) {
	return lendingGroups(t, Options{Cluster: true})
}

func lendingGroups(t *testing.T, o Options) (groups [3]*lendingGroup) {
	for i := range groups {
		o.Databases, o.Redirect = 16, func(w *resp.Writer, slot uint16) { w.Error(fmt.Sprintf("MOVED %d", slot)) }
		g := &lendingGroup{t: t, id: uint32(i + 1), lead: New(o), far: New(o)}
		g.lead.Events = func(_ byte, event string, db int, key []byte) {
			g.events = append(g.events, fmt.Sprintf("%s %d %s", event, db, key))
		}
		groups[i] = g
		g.run(lendingNow, Own(g.slots(), 1)...)
	}
	return groups
}

func (g *lendingGroup) slots() *SlotSet {
	const third = hashslot.Count/3 + 1
	s := &SlotSet{}
	s.Add(uint16(g.id-1)*third, min(uint16(g.id)*third, hashslot.Count)-1)
	return s
}

// key returns a key of the group that begins like that.
func (g *lendingGroup) key(name string) string {
	for i := 0; ; i++ {
		if k := fmt.Sprint(name, i); g.slots().Has(hashslot.Of([]byte(k))) {
			return k
		}
	}
}

// run runs steps in an entry of their own, on both replicas, and returns the replies. Their snapshots are the same afterwards.
func (g *lendingGroup) run(now int64, ops ...Op) string {
	g.t.Helper()
	reply := g.apply(now, ops...)
	g.compare()
	return reply
}

func (g *lendingGroup) compare() {
	g.t.Helper()
	if a, b := snapshot(g.t, g.lead), snapshot(g.t, g.far); !bytes.Equal(a, b) {
		g.t.Fatalf("the replicas differ behind %q:\n%s\n-- and --\n%s", g.last, dump(g.lead.ks), dump(g.far.ks))
	}
}

// apply is run without the comparison.
func (g *lendingGroup) apply(now int64, ops ...Op) string {
	g.t.Helper()
	u := &Unit{Ops: ops, Reply: &resp.Writer{Proto: 2}}
	index := g.lead.Index() + 1
	entry := AppendHeader(nil, Header{Rules: rules.Newest, Time: now, Seed: g.seed, Applied: g.lead.Index(), Chain: g.lead.Chain()})
	entry, _ = AppendUnit(entry, u, 0, now, g.lead.Index())
	g.events, g.last = nil, entry
	if err := g.lead.Apply(index, entry, []*Unit{u}); err != nil {
		g.t.Fatal(err)
	}
	if err := g.far.Apply(index, entry, nil); err != nil {
		g.t.Fatalf("%v: %q", err, entry)
	}
	return string(u.Reply.Buf)
}

// restart has both replicas go on from a snapshot.
func (g *lendingGroup) restart() {
	g.t.Helper()
	for _, m := range []**Machine{&g.lead, &g.far} {
		next, err := Restore(bytes.NewReader(snapshot(g.t, *m)), Options{Databases: 16, Cluster: true, Redirect: (*m).redirect})
		if err != nil {
			g.t.Fatal(err)
		}
		same(g.t, next, *m)
		if next.KeyLoans.format() != (*m).KeyLoans.format() || next.KeyLoans.there != (*m).KeyLoans.there {
			g.t.Fatal("a snapshot doesn't have what is lent")
		}
		next.TakeOver(*m)
		*m = next
	}
}

func step(t *testing.T, db int, words ...string) Op {
	t.Helper()
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	cmd, errText := findCommand(args)
	if cmd == nil {
		t.Fatal(errText)
	}
	return Op{Cmd: cmd.For(args), Args: args, DB: db, Slot: -1}
}

func (g *lendingGroup) lend(now int64, tx Across, keys ...NeededKey) Loan {
	g.t.Helper()
	g.run(now, Lend(&tx, keys, nil))
	lent, ok := g.lead.KeyLoans.Loan(tx.ID, keys)
	if !ok {
		g.t.Fatalf("group %d doesn't lend %v", g.id, keys)
	}
	lent.Group = g.id
	return lent
}

func needed(db int, writes bool, keys ...string) (needed []NeededKey) {
	for _, k := range keys {
		needed = append(needed, NeededKey{DB: db, Key: []byte(k), Writes: writes})
	}
	return needed
}

// TestTransactionAcrossGroups runs one with values of all types in several databases. At each step there is a restart from a snapshot.
func TestTransactionAcrossGroups(t *testing.T) {
	groups := newLendingGroups(t)
	a, b, home := groups[0], groups[1], groups[2]
	const later = lendingNow + 1000
	a.run(lendingNow, step(t, 0, "SET", a.key("s"), "one", "PXAT", fmt.Sprint(later)), step(t, 3, "RPUSH", a.key("l"), "x", strings.Repeat("y", 5000)),
		step(t, 3, "ZADD", a.key("z"), "1.5", "m"), step(t, 0, "SET", a.key("read"), "shared"), step(t, 0, "SET", a.key("other"), "1"))
	b.run(lendingNow, step(t, 5, "HSET", b.key("h"), "f", "v"), step(t, 5, "SADD", b.key("set"), "1", "2", "a"), step(t, 5, "XADD", b.key("x"), "1-1", "f", "v"),
		step(t, 5, "XGROUP", "CREATE", b.key("x"), "g", "0"))
	home.run(lendingNow, step(t, 0, "SET", home.key("n"), "41"))
	if bytes.Contains(snapshot(t, a.lead), []byte(auxLending)) {
		t.Error("a snapshot speaks of loans where there never were any")
	}

	tx := Across{ID: strings.Repeat("0f", 16), Node: "node 1", Home: 3, Tick: 0}
	keys := slices.Concat(needed(3, true, a.key("l"), a.key("z")), needed(0, false, a.key("read")), needed(0, true, a.key("s"), a.key("new")))
	loans := []Loan{a.lend(lendingNow, tx, keys...)}
	loans = append(loans, b.lend(lendingNow, tx, needed(5, true, b.key("h"), b.key("set"), b.key("x"))...))
	for i, k := range loans[0].Keys {
		if string(k.Key) != string(keys[i].Key) || k.DB != keys[i].DB {
			t.Fatalf("key %d is %d %q", i, k.DB, k.Key)
		}
	}
	if at := loans[0].Keys[3].ExpireAt; at != later {
		t.Errorf("the expiry is %d", at)
	}
	if _, any := a.lead.ks.NextExpiry(); any {
		t.Error("a lent key is about to expire")
	}
	a.restart()
	b.restart()

	op := Op{Slot: -1, Borrowed: &Borrowed{Tx: tx, Loans: loans}, Tx: []Op{
		step(t, 0, "INCR", home.key("n")), step(t, 3, "LPUSH", a.key("l"), "w"), step(t, 3, "ZINCRBY", a.key("z"), "2", "m"), step(t, 0, "GET", a.key("read")),
		step(t, 0, "GET", a.key("s")), step(t, 0, "SET", a.key("new"), "born"), step(t, 5, "HDEL", b.key("h"), "f"), step(t, 5, "SREM", b.key("set"), "a"),
		step(t, 5, "XREADGROUP", "GROUP", "g", "me", "STREAMS", b.key("x"), ">"), step(t, 0, "SUNIONSTORE", home.key("u"), home.key("none")),
		step(t, 0, "DBSIZE"),
	}}
	reply := home.run(lendingNow, op)
	want := "*11\r\n:42\r\n:3\r\n$3\r\n3.5\r\n$6\r\nshared\r\n$3\r\none\r\n+OK\r\n:1\r\n:1\r\n"
	if !strings.HasPrefix(reply, want) || op.Borrowed.Outcome != TxRan {
		t.Fatalf("it ends with %d and replies %q", op.Borrowed.Outcome, reply)
	}
	if n := home.lead.ks.Len(); n != 1 {
		t.Errorf("home has %d keys behind it", n)
	}
	if !slices.Contains(home.events, "lpush 3 "+a.key("l")) || !slices.Contains(home.events, "del 5 "+b.key("h")) {
		t.Errorf("home announces %q", home.events)
	}
	err := Steps(home.last[bytes.IndexByte(home.last, '\n')+1:], func(args [][]byte) {
		if line := bytes.Join(args, []byte(" ")); line[0] == '#' && len(line) > 1000 {
			t.Errorf("Redis can't read a line of %d bytes", len(line))
		}
	})
	if err != nil {
		t.Error(err)
	}
	home.restart()

	names := map[uint32][]string{}
	home.lead.KeyLoans.Debts(func(d Debt, _ uint64) {
		for _, k := range d.Changed {
			if _, note := metadataName(&k); !note {
				names[d.Lender] = append(names[d.Lender], string(k.Key))
			}
		}
		slices.Sort(names[d.Lender])
	})
	wantA, wantB := []string{a.key("l"), a.key("new"), a.key("z")}, []string{b.key("h"), b.key("set"), b.key("x")}
	slices.Sort(wantA)
	slices.Sort(wantB)
	if !slices.Equal(names[1], wantA) || !slices.Equal(names[2], wantB) {
		t.Errorf("home owes %v", names)
	}
	for _, g := range []*lendingGroup{a, b} {
		number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
		g.run(lendingNow, TakeBack(tx.ID, number, changed))
		if g.lead.KeyLoans.Open() != 0 || len(g.events) > 0 {
			t.Errorf("behind the return there are %d loans and events %q", g.lead.KeyLoans.Open(), g.events)
		}
		home.run(lendingNow, Paid(tx.ID, g.id))
	}
	home.lead.KeyLoans.Debts(func(d Debt, _ uint64) { t.Errorf("home still owes %v", d) })
	got := a.run(lendingNow, step(t, 3, "LRANGE", a.key("l"), "0", "0"), step(t, 3, "LLEN", a.key("l")), step(t, 3, "ZSCORE", a.key("z"), "m"),
		step(t, 0, "GET", a.key("new")), step(t, 0, "GET", a.key("read")), step(t, 0, "PEXPIRETIME", a.key("s"))) +
		b.run(lendingNow, step(t, 5, "EXISTS", b.key("h")), step(t, 5, "SMEMBERS", b.key("set")), step(t, 5, "XPENDING", b.key("x"), "g"))
	want = "*1\r\n$1\r\nw\r\n:3\r\n$3\r\n3.5\r\n$4\r\nborn\r\n$6\r\nshared\r\n:" + fmt.Sprint(later) +
		"\r\n:0\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n*4\r\n:1\r\n$3\r\n1-1\r\n$3\r\n1-1\r\n*1\r\n*2\r\n$2\r\nme\r\n$1\r\n1\r\n"
	if got != want {
		t.Errorf("afterwards there is\n%q, want\n%q", got, want)
	}
}
