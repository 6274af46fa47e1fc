package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

func txOf(n int) Across { return Across{ID: fmt.Sprintf("%032x", n), Node: "n", Home: 3} }

// across runs a transaction at home and returns its replies.
func (g *lendingGroup) across(now int64, tx Across, loans []Loan, want Outcome, ops ...Op) string {
	g.t.Helper()
	op := Op{Slot: -1, Borrowed: &Borrowed{Tx: tx, Loans: loans}, Tx: ops}
	reply := g.run(now, op)
	if op.Borrowed.Outcome != want || want != TxRan && reply != "" {
		g.t.Fatalf("transaction %s ends with %d, want %d, and replies %q", tx.ID, op.Borrowed.Outcome, want, reply)
	}
	return reply
}

func (g *lendingGroup) want(now int64, op Op, reply string) {
	g.t.Helper()
	if got := g.run(now, op); got != reply {
		g.t.Errorf("%s replies %q, want %q", bytes.Join(op.Args, []byte(" ")), got, reply)
	}
}

// TestLoansOfOneTransaction: new values count for the loan with which the transaction has run, and once.
func TestLoansOfOneTransaction(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k := g.key("k")
	tx := txOf(1)
	loan := g.lend(lendingNow, tx, needed(0, true, k)...)
	if again := g.lend(lendingNow, tx, needed(0, true, k)...); again.Number != loan.Number {
		t.Error("a transaction has two loans")
	}
	g.run(lendingNow, Lend(&Across{ID: "other", Node: "n"}, needed(0, true, g.key("free"), k), nil))
	if g.lead.KeyLoans.Open() != 1 || g.lead.KeyLoans.lentEntry(0, g.key("free")) {
		t.Error("a loan has some of the keys that were asked for")
	}
	home.across(lendingNow, tx, []Loan{loan}, TxRan, step(t, 0, "SET", k, "new"))
	home.across(lendingNow, tx, []Loan{loan}, TxOver, step(t, 0, "SET", k, "twice"))
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	g.run(lendingNow, TakeBack(tx.ID, number, changed))
	g.want(lendingNow, step(t, 0, "APPEND", k, "er"), ":5\r\n")

	g.run(lendingNow, TakeBack(tx.ID, number, changed)) // twice
	late := g.lend(lendingNow, tx, needed(0, true, k)...)
	if late.Number == number {
		t.Fatal("two loans have the same number")
	}
	g.run(lendingNow, TakeBack(tx.ID, number, changed)) // and once more, for the loan before
	g.want(lendingNow, step(t, 0, "GET", k), "$5\r\nnewer\r\n")
	if g.lead.KeyLoans.Open() != 0 {
		t.Error("the late loan stays")
	}
}

// TestRefusedTransactions: home refuses what it has refused before, and what is too old, and remembers neither for ever.
func TestRefusedTransactions(t *testing.T) {
	home := newLendingGroups(t)[2]
	n, incr := home.key("n"), step(t, 0, "INCR", home.key("n"))
	never := txOf(1)
	home.want(lendingNow, Never(&never), ":1\r\n")
	home.want(lendingNow, Never(&never), ":0\r\n")
	home.across(lendingNow, never, nil, TxOver, incr)
	home.across(lendingNow, txOf(2), nil, TxUnserved, incr, step(t, 0, "GET", newLendingGroups(t)[0].key("x")))
	home.across(lendingNow, txOf(2), nil, TxOver, incr)

	w := &Watch{}
	home.lead.Waiting.Watch(w, 0, []byte(n), lendingNow)
	watched := Op{Slot: -1, Borrowed: &Borrowed{Tx: txOf(3)}, Tx: []Op{incr}, Watch: w}
	if home.run(lendingNow, watched); watched.Borrowed.Outcome != TxRan {
		t.Errorf("with an unbroken watch: %d", watched.Borrowed.Outcome)
	}
	if !w.Dirty() {
		t.Error("the transaction doesn't touch a watch")
	}
	watched.Borrowed = &Borrowed{Tx: txOf(4)}
	if home.run(lendingNow, watched); watched.Borrowed.Outcome != TxChanged {
		t.Errorf("with a broken watch: %d", watched.Borrowed.Outcome)
	}
	home.across(lendingNow, txOf(4), nil, TxOver, incr)
	home.want(lendingNow, step(t, 0, "GET", n), "$1\r\n1\r\n")

	for range rememberedTicks {
		home.run(lendingNow, Tick())
	}
	if len(home.lead.KeyLoans.decided) != 4 {
		t.Errorf("home remembers %d transactions", len(home.lead.KeyLoans.decided))
	}
	home.run(lendingNow, Tick())
	if home.lead.KeyLoans.Remembers() || len(home.lead.KeyLoans.decided) > 0 {
		t.Error("home remembers transactions for ever")
	}
	home.across(lendingNow, txOf(1), nil, TxOver, incr)
	young := txOf(5)
	young.Tick = home.lead.KeyLoans.Ticks()
	home.across(lendingNow, young, nil, TxRan, incr)
	home.restart()
}

// TestLentKeysExpire by the clock of who has them: what clients have seen expired doesn't come back.
func TestLentKeysExpire(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	at := fmt.Sprint(lendingNow + 100)
	gone, ends, stays := g.key("gone"), g.key("ends"), g.key("stays")
	g.run(lendingNow, step(t, 2, "SET", gone, "v", "PXAT", fmt.Sprint(lendingNow+10)), step(t, 2, "SET", ends, "v", "PXAT", at), step(t, 2, "SET", stays, "v", "PXAT", at))
	tx := txOf(1)
	loan := g.lend(lendingNow+10, tx, needed(2, false, gone, ends)...)
	if loan.Keys[0].Value != nil || loan.Keys[1].Value == nil || !slices.Contains(g.events, "expired 2 "+gone) {
		t.Errorf("lent are %v, behind %q", loan.Keys, g.events)
	}
	if got := home.across(lendingNow+100, tx, []Loan{loan}, TxRan, step(t, 2, "GET", ends)); got != "*1\r\n$-1\r\n" {
		t.Errorf("home reads an expired key: %q", got)
	}
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	if len(changed) != 1 || changed[0].Value != nil {
		t.Fatalf("an expired key returns as %v", changed)
	}
	g.run(lendingNow+20, TakeBack(tx.ID, number, changed))
	g.want(lendingNow+20, step(t, 2, "EXISTS", ends), ":0\r\n")

	tx = txOf(2)
	g.lend(lendingNow+20, tx, needed(2, true, stays)...)
	if g.lead.KeyLoans.LentTo(2, []byte(stays), false) == 0 {
		t.Error("others may read a key that may come back as expired")
	}
	file := g.lead.BeginFile(File{Now: lendingNow})
	var b bytes.Buffer
	if err := WriteFile(&b, File{}, []SnapshotPart{{Snapshot: file, Lock: alone{}}}); err != nil {
		t.Fatal(err)
	}
	file.Release()
	found := false
	for d := rdb.NewDecoder(&b); !found; {
		rec, err := d.Next()
		if err != nil {
			t.Fatalf("a file lacks a lent key: %v", err)
		}
		found = rec.Kind == rdb.KeyValue && string(rec.Key) == stays && rec.ExpireAt == lendingNow+100
	}
	g.run(lendingNow+200, TakeBack(tx.ID, 0, nil))
	g.want(lendingNow+200, step(t, 2, "GET", stays), "$-1\r\n")
}

// TestScriptWithBorrowedKeys finds the keys that are borrowed, and gets an error for others that aren't here.
func TestScriptWithBorrowedKeys(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	a, b, h, lent := g.key("a"), g.key("b"), home.key("h"), home.key("lent")
	g.run(lendingNow, step(t, 0, "SET", a, "1"))
	home.lend(lendingNow, txOf(9), needed(0, true, lent)...)
	tx := txOf(1)
	loan := g.lend(lendingNow, tx, needed(0, true, a)...)
	script := step(t, 0, "EVAL", `redis.call('SET', KEYS[2], redis.call('INCR', KEYS[1]))
		local errors = {}
		for i, key in ipairs(ARGV) do errors[i] = redis.pcall('SET', key, 'x').err or 'none' end
		return errors`, "2", a, h, b, lent)
	script.Across = []uint16{hashslot.Of([]byte(a)), hashslot.Of([]byte(h))}
	op := script
	op.Borrowed = &Borrowed{Tx: tx, Loans: []Loan{loan}}
	reply := home.run(lendingNow, op)
	if strings.Count(reply, errScriptNonLocal) != 2 || op.Borrowed.Outcome != TxRan {
		t.Errorf("the script ends with %d: %q", op.Borrowed.Outcome, reply)
	}
	home.want(lendingNow, step(t, 0, "GET", h), "$1\r\n2\r\n")
	if _, changed := home.lead.KeyLoans.Owed(tx.ID, g.id); len(changed) != 1 {
		t.Errorf("home owes %v", changed)
	}
}

// TestEffectsOfLentKeys: who follows home gets home's keys, and who follows the lender gets the others at the return.
func TestEffectsOfLentKeys(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	a, gone, h, own := g.key("a"), g.key("gone"), home.key("h"), home.key("own")
	g.run(lendingNow, step(t, 1, "RPUSH", a, "1", "2"), step(t, 1, "SET", gone, "v"))
	for _, x := range []*lendingGroup{g, home} {
		x.lead.Record(true, 1)
	}
	effects := func(x *lendingGroup) (all string) {
		err := Steps(x.lead.TakeEffects().Commands, func(args [][]byte) {
			if len(args) > 3 && string(args[0]) == "RESTORE" {
				args = args[:2]
			}
			all += string(bytes.Join(args, []byte(" "))) + "; "
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	tx := txOf(1)
	loan := g.lend(lendingNow, tx, needed(1, true, a, gone)...)
	home.across(lendingNow, tx, []Loan{loan}, TxRan, step(t, 1, "SET", own, "v"), step(t, 1, "RPOPLPUSH", a, h), step(t, 1, "RPOPLPUSH", a, h),
		step(t, 1, "RENAME", gone, own), step(t, 1, "LPUSH", h, "x"))
	if got, want := effects(home), fmt.Sprintf("MULTI; SET %s v; LPUSH %s 2; LPUSH %s 1; RESTORE %s; LPUSH %s x; EXEC; ", own, h, h, own, h); got != want {
		t.Errorf("home's effects are\n%s, want\n%s", got, want)
	}
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	g.run(lendingNow, TakeBack(tx.ID, number, changed))
	if got := effects(g); !strings.Contains(got, "DEL "+a) || !strings.Contains(got, "DEL "+gone) || !strings.HasPrefix(got, "MULTI") {
		t.Errorf("the lender's effects are %s", got)
	}
}

// TestBorrowedKeyOnItsWay: a slot that moves here has a copy of the key, which stays as it is.
func TestBorrowedKeyOnItsWay(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k := g.key("k")
	g.run(lendingNow, step(t, 0, "SET", k, "1"))
	slots := &SlotSet{}
	slots.Add(hashslot.Of([]byte(k)), hashslot.Of([]byte(k)))
	ticket := Ticket("move", 1, 1, 1, 1)
	home.run(lendingNow, Take(ticket, slots)...)
	home.run(lendingNow, Into(ticket, 1, []Op{step(t, 0, "SET", k, "copied", "PXAT", fmt.Sprint(lendingNow+1000))}))
	tx := txOf(1)
	loan := g.lend(lendingNow, tx, needed(0, true, k)...)
	snap := home.lead.BeginSnapshot() // is written later, and has nothing of what comes
	before := snapshot(t, home.lead)
	if got := home.across(lendingNow, tx, []Loan{loan}, TxRan, step(t, 0, "INCR", k)); got != "*1\r\n:2\r\n" {
		t.Errorf("the transaction replies %q", got)
	}
	var b bytes.Buffer
	if _, err := snap.WriteTo(&b, alone{}); err != nil || !bytes.Equal(b.Bytes(), before) {
		t.Errorf("a snapshot under way has borrowed keys: %v", err)
	}
	snap.Release()
	e := home.lead.ks.DB(0).Find(hashslot.Of([]byte(k)), []byte(k))
	if e == nil || string(e.Str(nil)) != "copied" || e.ExpireAt() != lendingNow+1000 {
		t.Errorf("the copy is %v", e)
	}
}

// TestReturnInParts: values that are too large for an entry come in several, some of them twice.
func TestReturnInParts(t *testing.T) {
	groups := newLendingGroups(t)
	g, home := groups[0], groups[2]
	k, tx := g.key("k"), txOf(1)
	loan := g.lend(lendingNow, tx, needed(4, true, k)...)
	home.across(lendingNow, tx, []Loan{loan}, TxRan, step(t, 4, "SET", k, strings.Repeat("0123456789", 1000)))
	number, changed := home.lead.KeyLoans.Owed(tx.ID, g.id)
	all := AppendHeldKeys(nil, changed)
	g.run(lendingNow, TakePart(tx.ID, number, 0, all[:4000]), TakePart(tx.ID, number+1, 4000, all[4000:]), TakePart(tx.ID, number, 5000, all[5000:]))
	if g.run(lendingNow, TakeParts(tx.ID, number, len(all))); g.lead.KeyLoans.Open() != 1 {
		t.Fatal("a loan ends although parts are missing")
	}
	g.restart()
	g.run(lendingNow, TakePart(tx.ID, number, 0, all[:3000]), TakePart(tx.ID, number, 3000, all[3000:]), TakeParts(tx.ID, number, len(all)))
	g.want(lendingNow, step(t, 4, "STRLEN", k), ":10000\r\n")
}

// TestForwardBorrowed: a transaction reaches the leader of its home with all that it has borrowed.
func TestForwardBorrowed(t *testing.T) {
	loans := []Loan{{Group: 1, Number: 7, Keys: []HeldKey{{DB: 3, Key: []byte("k\r\n"), Value: []byte{0, 1}, ExpireAt: 5}, {Key: []byte("none")}}}, {Group: 2}}
	u := &Unit{Reply: &resp.Writer{Proto: 3}, Ops: []Op{step(t, 0, "GET", "k")}}
	plain := AppendForward(nil, u, nil)
	u.Ops[0].Borrowed = &Borrowed{Tx: Across{ID: "id", Node: "node", Home: 9, Tick: 4}, Loans: loans}
	got, err := ParseForward(AppendForward(nil, u, nil), 16, nil, &Notification{})
	if err != nil {
		t.Fatal(err)
	}
	if a, b := fmt.Sprint(*got.Borrowed()), fmt.Sprint(*u.Borrowed()); a != b {
		t.Errorf("what arrives is %s, not %s", a, b)
	}
	if u.Ops[0].Borrowed = nil; !bytes.Equal(AppendForward(nil, u, nil), plain) {
		t.Error("other units have another form than before")
	}
}

// TestStrayProtocolCommands runs each command of the protocol alone, with meaningless arguments. It
// must neither stop a replica nor change its keys or locks.
func TestStrayProtocolCommands(t *testing.T) {
	g := newLendingGroups(t)[0]
	g.run(lendingNow, step(t, 0, "SET", g.key("k"), "1"))
	g.lend(lendingNow, txOf(1), needed(0, true, g.key("k"))...)
	before := dump(g.lead.ks)
	for _, c := range lendingCommands {
		op := lendingOp(c, slices.Repeat([]string{"x"}, max(c.Arity, -c.Arity)-1)...)
		if g.run(lendingNow, op); dump(g.lead.ks) != before || g.lead.KeyLoans.Open() != 1 {
			t.Errorf("%s has changed the keys or locks", c.Name)
		}
	}
}
