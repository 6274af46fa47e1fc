package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// together runs commands of several clients at home with the same loans, behind others, and returns what each hears and its outcome.
func (g *lendingGroup) together(before []Op, tx Across, loans []Loan, ops ...Op) (heard []string) {
	g.t.Helper()
	units := make([]*Unit, len(ops))
	for i, op := range ops {
		units[i] = &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2 + i%2}, Client: int64(i + 1)}
	}
	all := Together(units, Borrowed{Tx: tx, Loans: loans})
	if reply := g.run(lendingNow, append(before, all.Ops...)...); reply != "" {
		g.t.Errorf("nobody hears %q", reply)
	}
	for i, outcome := range all.Apart(units) {
		heard = append(heard, fmt.Sprint(outcome, " ", strings.ReplaceAll(string(units[i].Reply.Buf), "\r\n", " ")))
	}
	return heard
}

func (g *lendingGroup) hear(what string, heard []string, want ...string) {
	g.t.Helper()
	if fmt.Sprintf("%q", heard) != fmt.Sprintf("%q", want) {
		g.t.Errorf("%s:\n%q\nnot\n%q", what, heard, want)
	}
}

// TestTogether: transactions of several clients see what those in front of them have done, in their own databases and protocols, and one that is refused
// doesn't touch the others.
func TestTogether(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k, own := g.key("k"), home.key("own")
	g.run(lendingNow, step(t, 0, "SET", k, "5"), step(t, 3, "SET", k, "text"))
	lend := func(tx Across) []Loan {
		return []Loan{g.lend(lendingNow, tx, append(needed(0, true, k), needed(3, true, k)...)...)}
	}
	back := func(tx Across) {
		number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
		if number == 0 {
			t.Errorf("home owes nothing of %s", tx.ID)
		}
		g.run(lendingNow, TakeBack(tx.ID, number, changed))
		home.run(lendingNow, Paid(tx.ID, g.id))
	}
	tx := txOf(1)
	loans := lend(tx)
	ops := []Op{
		{Tx: []Op{step(t, 0, "INCR", k), step(t, 0, "INCR", own)}, Slot: -1},
		{Tx: []Op{step(t, 3, "INCR", k), step(t, 0, "GET", own)}, Slot: -1},
		step(t, 0, "GETDEL", k),
		step(t, 0, "GET", k),
		{Tx: []Op{step(t, 0, "EXISTS", k), step(t, 0, "SET", k, "new")}, Slot: -1},
	}
	home.hear("five clients", home.together(nil, tx, loans, ops...), "1 *2 :6 :1 ", "1 *2 -ERR value is not an integer or out of range $1 1 ", "1 $1 6 ", "1 _ ",
		"1 *2 :0 +OK ")
	home.hear("the same once more", home.together(nil, tx, loans, ops...), "2 ", "2 ", "2 ", "2 ", "2 ")
	back(tx)
	g.want(lendingNow, step(t, 0, "GET", k), "$3\r\nnew\r\n")
	g.want(lendingNow, step(t, 3, "GET", k), "$4\r\ntext\r\n")
	if home.lead.ks.DB(0).Find(hashslot.Of([]byte(k)), []byte(k)) != nil {
		t.Error("a borrowed key has stayed")
	}

	tx = txOf(2)
	loans = lend(tx)
	moved := &SlotSet{}
	slot := hashslot.Of([]byte(own))
	moved.Add(slot, slot)
	home.run(lendingNow, Seal(moved)...)
	home.hear("one whose slot has moved", home.together(nil, tx, loans, step(t, 0, "APPEND", k, "er"), Op{Tx: []Op{step(t, 0, "SET", k, "x"), step(t, 0, "INCR", own)}, Slot: -1},
		step(t, 0, "APPEND", k, "!")), "1 :5 ", "3 ", "1 :6 ")
	back(tx)
	g.want(lendingNow, step(t, 0, "GET", k), "$6\r\nnewer!\r\n")

	tx = txOf(3)
	loans = lend(tx)
	home.hear("without memory", home.together([]Op{DenyMemory()}, tx, loans, step(t, 0, "SETRANGE", k, "9000", "x"), step(t, 0, "GETDEL", k)), "1 -"+errOOM+" ", "1 $6 newer! ")
	back(tx)
	g.want(lendingNow, step(t, 0, "EXISTS", k), ":0\r\n")
}

// TestJoinersAlone: what joins nobody changes nothing, and who has lent keys gets them back although joiners are missing.
func TestJoinersAlone(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k := g.key("k")
	tx := txOf(1)
	loan := g.lend(lendingNow, tx, needed(0, true, k)...)
	units := []*Unit{{Ops: []Op{step(t, 0, "SET", k, "1")}, Reply: &resp.Writer{Proto: 2}}, {Ops: []Op{step(t, 0, "SET", k, "2")}, Reply: &resp.Writer{Proto: 2}}}
	all := Together(units, Borrowed{Tx: tx, Loans: []Loan{loan}})
	home.run(lendingNow, all.Ops[1])
	home.run(lendingNow, all.Ops[0])
	if o := all.Apart(units); o[0] != TxRan || o[1] != TxOver {
		t.Errorf("the outcomes are %d", o)
	}
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	g.run(lendingNow, TakeBack(tx.ID, number, changed))
	g.want(lendingNow, step(t, 0, "GET", k), "$1\r\n1\r\n")
}

// ofThree is a unit of three clients.
func ofThree() *Unit {
	units := make([]*Unit, 3)
	for i := range units {
		units[i] = &Unit{Ops: []Op{op("GET", "GET", "k")}, Reply: &resp.Writer{Proto: 2 + i%2}, Client: int64(7 + i)}
	}
	units[1].Ops[0] = Op{Tx: []Op{op("INCR", "INCR", "k"), {Raw: []byte("+OK\r\n"), Slot: -1}}, Slot: -1}
	return Together(units, Borrowed{Tx: txOf(1), Now: true, Loans: []Loan{{Group: 1, Number: 5, Keys: []HeldKey{{Key: []byte("k")}}}}})
}

// TestTogetherElsewhere: another node runs a unit of several clients, and each hears what is for it.
func TestTogetherElsewhere(t *testing.T) {
	here := ofThree()
	b := AppendForward(nil, here, nil)
	there, err := ParseForward(b, 16, nil, &Notification{})
	if err != nil {
		t.Fatal(err)
	}
	if again := AppendForward(nil, there, nil); string(again) != string(b) || !there.Borrowed().Now {
		t.Errorf("it is sent on as %q, and was %q", again, b)
	}
	home := newLendingGroups(t)[2]
	home.run(lendingNow, there.Ops...)
	there.PackReplies()
	for n := range there.Reply.Buf {
		if ofThree().TakeReplies(there.Reply.Buf[:n]) {
			t.Errorf("the first %d bytes of the replies were taken", n)
		}
	}
	if !here.TakeReplies(there.Reply.Buf) {
		t.Fatal("the replies make no sense")
	}
	want := []string{"$-1\r\n", "*2\r\n:1\r\n+OK\r\n", "$1\r\n1\r\n"}
	for i := range here.Ops {
		if to := here.Ops[i].Borrowed; string(to.to.Buf) != want[i] || to.Outcome != TxRan || to.client != int64(7+i) {
			t.Errorf("client %d hears %q, outcome %d", to.client, to.to.Buf, to.Outcome)
		}
	}
	for n := range b {
		if _, err := ParseForward(b[:n], 16, nil, &Notification{}); err == nil {
			t.Fatalf("the first %d bytes were taken", n)
		}
	}
}

// TestCrossShardOverwriteWithoutMemory checks that the primary refuses what its followers refuse.
// They run a single cross-shard command as a transaction.
func TestCrossShardOverwriteWithoutMemory(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k, own, tx := g.key("k"), home.key("own"), txOf(1)
	g.run(lendingNow, step(t, 0, "SET", k, "old"))
	home.run(lendingNow, step(t, 0, "SET", own, "old"))
	loans := []Loan{g.lend(lendingNow, tx, needed(0, true, k)...)}
	home.hear("MSET", home.together([]Op{DenyMemory()}, tx, loans, step(t, 0, "MSET", k, "new", own, "new")), "1 -"+errOOM+" ")
	home.compare()
}
