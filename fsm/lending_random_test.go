package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestBorrowedOrNot runs random commands and transactions on borrowed keys, of one client or several that go together, and the same on a group
// that has all keys: replies and values are the same. Locked keys often have an expiry, and
// both shards may restart from a snapshot between any two steps of the protocol.
//
// Some transactions have a script that lacks a key. The first of them and all later ones in its
// batch must have no effect, and only those that lack the key may request it.
func TestBorrowedOrNot(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 0))
	ran := 0
	for range 4 {
		ran += borrowedOrNot(t, r)
	}
	if ran < 500 {
		t.Errorf("only %d transactions were compared", ran)
	}
}

func borrowedOrNot(t *testing.T, r *rand.Rand) (compared int) {
	lends, slot := &SlotSet{}, hashslot.Of([]byte("{0}"))
	lends.Add(slot, slot)
	rest, all := &SlotSet{}, &SlotSet{}
	all.Add(0, hashslot.Count-1)
	*rest = *all
	rest.Remove(slot)
	rest.Remove(hashslot.Of([]byte(foreignKey)))
	groups := newLendingGroups(t)
	g, home, whole := groups[0], groups[1], groups[2]
	for i, slots := range []*SlotSet{lends, rest, all} {
		groups[i].apply(lendingNow, append(Own(slots, 2), Limit("proto-max-bulk-len", 8192))...)
	}
	x := newGenerator(r)
	now := int64(lendingNow)
	mayRestart := func(g *lendingGroup) {
		if r.IntN(50) == 0 {
			g.restart()
		}
	}
	for n := range 300 {
		now += r.Int64N(200)
		x.now = now
		units := make([]*Unit, 1+max(0, r.IntN(6)-2))
		var steps []Op
		var keys []NeededKey
		lacks := make([]bool, len(units))
		for i := range units {
			ops := make([]Op, 1+r.IntN(3))
			for i := range ops {
				ops[i] = drawComparable(x)
				for _, key := range linkedKeys(whole.lead, &ops[i]) { // A first run would request them.
					keys = append(keys, NeededKey{DB: ops[i].DB, Key: []byte(key), Writes: true})
				}
				if r.IntN(8) == 0 {
					ops[i] = onceOf(x, ops[i])
				}
			}
			if lacks[i] = len(units) > 1 && r.IntN(6) == 0; lacks[i] {
				ops = slices.Insert(ops, r.IntN(len(ops)+1), scriptOf([]Op{opOf("GET "+foreignKey, 0)}))
			} else if r.IntN(6) == 0 { // It needs a savepoint, but lacks nothing.
				ops = append(ops, scriptOf([]Op{opOf("INCR b", 0)}))
			}
			op := Op{Tx: ops, Slot: -1}
			if len(ops) == 1 {
				op = ops[0]
			}
			keys, steps = op.NeededKeys(16, keys...), append(steps, op)
			units[i] = &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
		}
		keys = slices.DeleteFunc(keys, func(k NeededKey) bool { return hashslot.Of(k.Key) != slot })
		for _, k := range keys {
			if r.IntN(2) == 0 {
				expire := step(t, k.DB, "PEXPIREAT", string(k.Key), fmt.Sprint(now+1+r.Int64N(100_000)))
				g.apply(now, expire)
				whole.apply(now, expire)
			}
		}
		tx := txOf(n)
		tx.Tick = home.lead.KeyLoans.Ticks()
		for _, group := range groups {
			group.seed = r.Uint64()
		}
		home.seed = whole.seed
		g.apply(now, Lend(&tx, keys, nil))
		mayRestart(g)
		loan, ok := g.lead.KeyLoans.Loan(tx.ID, keys)
		if !ok {
			t.Fatalf("%v isn't lent", keys)
		}
		loan.Group = 1
		if first := slices.Index(lacks, true); first >= 0 {
			steps = steps[:first]
		}
		anyKey := []Op{internalOp("#anykey")}
		want := whole.apply(now, append(anyKey, steps...)...)
		all := Together(units, Borrowed{Tx: tx, Loans: []Loan{loan}})
		all.Ops = append(anyKey, all.Ops...)
		got := home.apply(now, all.Ops...)
		all.Ops = all.Ops[1:]
		for i, outcome := range all.Apart(units) {
			reply, wantOutcome, wantKeys := units[i].Reply.Buf, TxRan, ""
			switch {
			case i < len(steps):
				got += string(reply)
			case lacks[i]:
				wantKeys = "0:" + foreignKey + ":false"
			default:
				wantOutcome = TxAgain
			}
			if status := units[i].Ops[0].Result.Status; outcome != wantOutcome || (status == NeedsKeys) != lacks[i] || wantedNames(reply) != wantKeys {
				t.Fatalf("%d: transaction %d of %q has the outcome %d, the status %d and the reply %q", n, i, home.last, outcome, status, reply)
			}
		}
		mayRestart(g)
		mayRestart(home)
		number, changed := home.lead.KeyLoans.Owed(tx.ID, 1)
		g.apply(now, TakeBack(tx.ID, number, changed))
		home.apply(now, Paid(tx.ID, 1), Tick())
		if got != want {
			t.Fatalf("%d: %q replies\n%q with borrowed keys, and\n%q without", n, home.last, got, want)
		}
		for _, k := range keys {
			compareKey(t, home.last, g.lead, whole.lead, k.DB, k.Key, now)
		}
		if compared++; n%60 == 0 {
			g.compare()
			home.compare()
		}
	}
	g.compare()
	home.compare()
	for db := range 3 {
		whole.lead.ks.DB(db).Scan(0, 1<<30, func(e *keyspace.Entry) {
			in := home.lead
			if hashslot.Of([]byte(e.Key())) == slot {
				in = g.lead
			}
			compareKey(t, nil, in, whole.lead, db, []byte(e.Key()), now)
		})
	}
	return compared
}

func compareKey(t *testing.T, entry []byte, got, want *Machine, db int, key []byte, now int64) {
	t.Helper()
	k := &NeededKey{DB: db, Key: key}
	a, b := got.KeyLoans.Look(k, now), want.KeyLoans.Look(k, now)
	if (a.Value == nil) != (b.Value == nil) || a.ExpireAt != b.ExpireAt || a.Value != nil && got.DigestValue(db, key) != want.DigestValue(db, key) {
		t.Fatalf("%q leaves %d %q as %q %d, and as %q %d without borrowing", entry, db, key, a.Value, a.ExpireAt, b.Value, b.ExpireAt)
	}
}

// drawComparable draws a command whose effect and reply don't depend on how a value is held, nor on other keys than those that it names.
func drawComparable(x *generator) Op {
	for {
		op := x.op()
		named := 0
		reach := op.Uses(func(int, []byte, Use) { named++ })
		about := []string{"OBJECT", "DUMP", "DEBUG", "MEMORY", "ONCE"}
		c := op.Cmd
		if c.Name == "TS.CREATERULE" && hashslot.Of(op.Args[1]) != hashslot.Of(op.Args[2]) {
			continue // Only a shard that has all slots accepts it.
		}
		if named > 0 && reach == NamedKeys && c.ACL&command.Scripting == 0 && !hasTip(c, "nondeterministic_output") && !slices.Contains(about, c.Name) &&
			(c.Parent() == nil || !slices.Contains(about, fmt.Sprint(c.Parent().Name))) {
			return op
		}
	}
}
