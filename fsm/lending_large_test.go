package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
)

// grow has a group take the values of keys that go in parts, and begins anew from a snapshot in the middle.
func (g *lendingGroup) grow(tx Across, lender uint32, number uint64, keys []HeldKey) []HeldKey {
	g.t.Helper()
	keys = slices.Clone(keys)
	for i := range keys {
		if !keys[i].InParts() {
			continue
		}
		parts, before := 0, Op{}
		err := keys[i].Grow(&tx, lender, number, func(op Op) error {
			if len(op.Tx[1].Args[3]) > partBytes+10_000 { // an element more
				g.t.Errorf("a part has %d bytes", len(op.Tx[1].Args[3]))
			}
			if reply := g.apply(lendingNow, op); reply != "" {
				g.t.Errorf("part %d: %s", parts, reply)
			}
			if parts++; parts == 2 {
				g.compare()
				g.restart()
				if reply := g.apply(lendingNow, op, before); reply != "" { // they may come twice
					g.t.Errorf("again: %s", reply)
				}
			}
			op.Tx[1].Args[3] = slices.Clone(op.Tx[1].Args[3])
			before = op
			return nil
		})
		if err != nil || parts < 3 {
			g.t.Errorf("%q in %d parts: %v", keys[i].Key, parts, err)
		}
		keys[i] = keys[i].Apart()
	}
	return keys
}

// digest returns a digest of a key's value, and its expiry.
func (g *lendingGroup) digest(key string) string {
	e := g.lead.ks.DB(0).Find(hashslot.Of([]byte(key)), []byte(key))
	if e == nil {
		return ""
	}
	return fmt.Sprintf("%s %d %x", e.Kind(), e.ExpireAt(), g.lead.DigestValue(0, []byte(key)))
}

// TestLargeValuesAcrossGroups: large values of all types go to a transaction and back in parts, through snapshots at any point, and are what commands have
// made of them.
func TestLargeValuesAcrossGroups(t *testing.T) {
	groups := newLendingGroups(t)
	a, home := groups[0], groups[2]
	name := func(kind string) string { return a.key(kind) }
	var fill [][]string
	for i := range 5 {
		fill = append(fill, []string{"SETRANGE", name("string"), fmt.Sprint(i * 300_000), strings.Repeat(fmt.Sprint(i), 300_000)},
			[]string{"SETRANGE", name("same"), fmt.Sprint(i * 300_000), strings.Repeat(fmt.Sprint(i), 300_000)})
		for j := range 40 {
			element := strings.Repeat(fmt.Sprintf("%08x", i*40+j), 800)
			fill = append(fill, []string{"HSET", name("hash"), fmt.Sprint(i, ":", j), element}, []string{"SADD", name("set"), element},
				[]string{"XADD", name("stream"), fmt.Sprint(1+i*40+j, "-1"), "f", element}, []string{"RPUSH", name("list"), element},
				[]string{"ZADD", name("zset"), fmt.Sprint(i), element})
		}
	}
	for _, words := range fill {
		a.apply(lendingNow, step(t, 0, words...))
	}
	a.run(lendingNow, step(t, 0, "PEXPIREAT", name("set"), fmt.Sprint(lendingNow+5000)), step(t, 0, "XGROUP", "CREATE", name("stream"), "g", "0"),
		step(t, 0, "HPEXPIREAT", name("hash"), fmt.Sprint(lendingNow+7000), "FIELDS", "1", "0:1"))
	kinds := []string{"string", "same", "hash", "set", "stream", "list", "zset"}
	had := map[string]string{}
	for _, k := range kinds {
		had[k] = a.digest(name(k))
	}

	tx := txOf(1)
	loan := a.lend(lendingNow, tx, slices.Concat(needed(0, true, name("string"), name("hash"), name("set"), name("stream"), name("list"), name("zset")),
		needed(0, false, name("same")))...)
	loan.Keys = home.grow(tx, a.id, loan.Number, loan.Keys)
	home.restart()
	to, list := home.key("to"), home.key("list")
	home.across(lendingNow, tx, []Loan{loan}, TxRan, step(t, 0, "RENAME", name("string"), to), step(t, 0, "HSET", name("hash"), "new", "1"),
		step(t, 0, "SPOP", name("set")), step(t, 0, "XREADGROUP", "GROUP", "g", "me", "COUNT", "1", "STREAMS", name("stream"), ">"),
		step(t, 0, "LMOVE", name("list"), list, "LEFT", "LEFT"), step(t, 0, "GETRANGE", name("same"), "0", "1"), step(t, 0, "ZCARD", name("zset")))
	if home.digest(to) != had["string"] {
		t.Error("what was renamed has changed")
	}
	if len(home.last) > 10_000 {
		t.Errorf("the entry has %d bytes", len(home.last))
	}
	home.restart()

	number, changed := home.lead.KeyLoans.Owed(tx.ID, a.id)
	if len(changed) != 6 { // five changed keys and one note, but no key that was only read
		t.Errorf("%d keys go back", len(changed))
	}
	back := a.grow(tx, 0, number, changed)
	incomplete := TakeBack(tx.ID, number, append(back, HeldKey{Key: []byte(name("zset")), Value: []byte{}}))
	// Without the error, the coordinating shard would discard a write-back that was not applied.
	if a.want(lendingNow, incomplete, "-"+errPartsMissing+"\r\n"); a.lead.KeyLoans.Open() != 1 {
		t.Fatal("a loan ends although a value is missing")
	}
	a.restart()
	a.run(lendingNow, TakeBack(tx.ID, number, back))
	home.run(lendingNow, Paid(tx.ID, a.id))
	for _, g := range []*lendingGroup{a, home} {
		if n := len(g.lead.KeyLoans.kept()) + g.lead.KeyLoans.Open(); n > 0 {
			t.Errorf("group %d keeps %d values or loans", g.id, n)
		}
	}
	a.want(lendingNow, step(t, 0, "EXISTS", name("string")), ":0\r\n")
	a.want(lendingNow, step(t, 0, "HLEN", name("hash")), ":201\r\n")
	a.want(lendingNow, step(t, 0, "HPEXPIRETIME", name("hash"), "FIELDS", "1", "0:1"), fmt.Sprintf("*1\r\n:%d\r\n", lendingNow+7000))
	a.want(lendingNow, step(t, 0, "SCARD", name("set")), ":199\r\n")
	a.want(lendingNow, step(t, 0, "PEXPIRETIME", name("set")), fmt.Sprintf(":%d\r\n", lendingNow+5000))
	a.want(lendingNow, step(t, 0, "XPENDING", name("stream"), "g"), "*4\r\n:1\r\n$3\r\n1-1\r\n$3\r\n1-1\r\n*1\r\n*2\r\n$2\r\nme\r\n$1\r\n1\r\n")
	a.want(lendingNow, step(t, 0, "LLEN", name("list")), ":199\r\n")
	for _, k := range []string{"same", "zset"} {
		if a.digest(name(k)) != had[k] {
			t.Errorf("%s has changed", k)
		}
	}
}

// TestLargeValueOfNoUse: values that have come for a transaction go when it can't run any more.
func TestLargeValueOfNoUse(t *testing.T) {
	for how, end := range map[string]func(home *lendingGroup, tx Across){
		"never": func(home *lendingGroup, tx Across) { home.run(lendingNow, Never(&tx)) },
		"late": func(home *lendingGroup, tx Across) {
			if !home.lead.KeyLoans.Remembers() {
				t.Error("no time passes")
			}
			for range rememberedTicks + 2 {
				home.apply(lendingNow, Tick())
			}
		},
	} {
		groups := newLendingGroups(t)
		a, home := groups[0], groups[2]
		k, tx := a.key("k"), txOf(1)
		a.run(lendingNow, step(t, 0, "SETRANGE", k, "2000000", "x"))
		loan := a.lend(lendingNow, tx, needed(0, true, k)...)
		home.grow(tx, a.id, loan.Number, loan.Keys)
		if n := len(home.lead.KeyLoans.kept()); n != 1 {
			t.Fatalf("%d values wait", n)
		}
		end(home, tx)
		if n := len(home.lead.KeyLoans.kept()); n != 0 {
			t.Errorf("%s: %d values wait for nothing", how, n)
		}
		refused := false
		_ = loan.Keys[0].Grow(&tx, a.id, loan.Number, func(op Op) error {
			refused = refused || home.apply(lendingNow, op) != ""
			return nil
		})
		if n := len(home.lead.KeyLoans.kept()); n != 0 || !refused {
			t.Errorf("%s: refused %t, %d values", how, refused, n)
		}
	}
}

// TestRestoredStagedValueIsNewWork checks that a restore wakes the loop whose ticks discard an
// abandoned value.
func TestRestoredStagedValueIsNewWork(t *testing.T) {
	groups := newLendingGroups(t)
	a, home := groups[0], groups[2]
	k, tx := a.key("k"), txOf(1)
	a.run(lendingNow, step(t, 0, "SETRANGE", k, "2000000", "x"))
	loan := a.lend(lendingNow, tx, needed(0, true, k)...)
	home.grow(tx, a.id, loan.Number, loan.Keys)
	home.restart()
	if !home.lead.KeyLoans.TakeMade() {
		t.Error("the staged value is not reported")
	}
}
