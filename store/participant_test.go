package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// openGroups opens groups of one replica, with a part of the slots each.
func openGroups(t *testing.T, n int, change func(*GroupOptions)) (groups []*Group) {
	t.Helper()
	for i := range n {
		files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
		must(t, err)
		addr, mem := raft.NewInmemTransport("")
		o := GroupOptions{Machine: fsm.Options{Databases: 16, Cluster: true, Redirect: func(w *resp.Writer, slot uint16) { w.Error(fmt.Sprint("MOVED ", slot)) }},
			SnapshotBytes: 1 << 40, Level: func() rules.Level { return rules.Newest },
			Replica: ReplicaOptions{Group: uint32(i + 1), NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}}
		if change != nil {
			change(&o)
		}
		g, err := OpenGroup(o)
		must(t, err)
		t.Cleanup(func() { g.Close() })
		must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
		waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
		slots := fsm.SlotSet{}
		slots.Add(uint16(i*hashslot.Count/n), uint16((i+1)*hashslot.Count/n-1))
		must(t, g.Propose(&fsm.Unit{Ops: fsm.Own(&slots, 1)}))
		groups = append(groups, g)
	}
	return groups
}

// keyOf returns a key that a group serves, which begins like that.
func keyOf(g *Group, name string) string {
	var owned *fsm.SlotSet
	g.View(func(m *fsm.Machine) { owned, _ = m.Owned() })
	for i := 0; ; i++ {
		if k := fmt.Sprint(name, ".", i); owned.Has(hashslot.Of([]byte(k))) {
			return k
		}
	}
}

func opOf(line string) fsm.Op {
	o := fsm.Op{Slot: -1}
	for word := range strings.FieldsSeq(line) {
		o.Args = append(o.Args, []byte(word))
	}
	o.Cmd = commandNamed(string(o.Args[0])).For(o.Args)
	if len(o.Args) > 1 {
		o.Slot = int(hashslot.Of(o.Args[1]))
	}
	return o
}

func doLines(g *Group, lines ...string) (string, error) {
	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}
	for _, line := range lines {
		u.Ops = append(u.Ops, opOf(line))
	}
	err := g.Do(u)
	return string(u.Reply.Buf), err
}

func neededKeys(writes bool, keys ...string) (needed []fsm.NeededKey) {
	for _, k := range keys {
		needed = append(needed, fsm.NeededKey{Key: []byte(k), Writes: writes})
	}
	return needed
}

// idOf returns the ID of a transaction.
func idOf(n int) string { return fmt.Sprintf("%032x", n) }

// TestLend: who needs a lent key waits, in the order in which they came, and the others don't.
func TestLend(t *testing.T) {
	var news [2]atomic.Int32
	groups := openGroups(t, 2, func(o *GroupOptions) {
		of := &news[o.Replica.Group-1]
		o.OnDebt = func() { of.Add(1) }
	})
	g, home := groups[0], groups[1]
	k, other, read, h := keyOf(g, "k"), keyOf(g, "other"), keyOf(g, "read"), keyOf(home, "h")
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := doLines(g, "SET "+k+" a", "SET "+other+" a", "SET "+read+" a")
	must(t, err)
	tick, err := home.Ticks()
	must(t, err)
	tx := fsm.Across{ID: idOf(1), Node: "a", Home: 2, Tick: tick}
	loan, err := g.Lend(ctx, tx, append(neededKeys(true, k), neededKeys(false, read)...), nil)
	must(t, err)

	replies := make(chan string, 10)
	begin := func(line string) {
		before := g.Participant.waits.Load()
		// Ends with the loan.
		go func() {
			reply, err := doLines(g, line)
			replies <- fmt.Sprint(reply, err)
		}()
		waitUntil(t, line+" waits", func() bool { return g.Participant.waits.Load() > before })
	}
	begin("APPEND " + k + " c")
	begin("GET " + k)
	begin("APPEND " + k + " d")
	begin("DBSIZE")
	for _, line := range []string{"GET " + other, "APPEND " + other + " b", "GET " + read} {
		if reply, err := doLines(g, line); err != nil || len(reply) == 0 {
			t.Errorf("%s while another key is lent: %q %v", line, reply, err)
		}
	}
	short, end := context.WithTimeout(ctx, 10*time.Millisecond)
	defer end()
	if _, err := g.Lend(short, fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, k), nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a key is lent twice: %v", err)
	}

	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Ops: []fsm.Op{{Slot: -1, Tx: []fsm.Op{opOf("APPEND " + k + " b"), opOf("SET " + h + " 1"), opOf("GET " + read)},
		Borrowed: &fsm.Borrowed{Tx: tx, Loans: []fsm.Loan{loan}}}}}
	must(t, home.Do(u))
	if got := string(u.Reply.Buf); got != "*3\r\n:2\r\n+OK\r\n$1\r\na\r\n" || u.Borrowed().Outcome != fsm.TxRan {
		t.Errorf("the transaction replies %q, outcome %d", got, u.Borrowed().Outcome)
	}
	if debts := home.Debts(); len(debts) != 1 || len(g.Loans()) != 1 || debts[0].Age > time.Minute {
		t.Errorf("debts %v, loans %v", debts, g.Loans())
	}
	if news[0].Load() == 0 || news[1].Load() == 0 {
		t.Error("nobody hears of loans or debts")
	}
	number, changed, err := home.Outcome(tx, 1)
	must(t, err)
	must(t, g.TakeBack(tx.ID, number, changed))
	want := map[string]bool{":3\r\n<nil>": true, "$3\r\nabc\r\n<nil>": true, ":4\r\n<nil>": true, ":3\r\n<nil> ": true}
	for range 4 {
		if r := <-replies; !want[r] {
			t.Errorf("one who has waited hears %q", r)
		}
	}
	home.Paid(tx.ID, 1)
	waitUntil(t, "home has forgotten it", func() bool { return len(home.Debts()) == 0 })
	if n, _, err := home.Outcome(fsm.Across{ID: idOf(3), Tick: tick}, 1); n != 0 || err != nil {
		t.Errorf("a transaction that never was: %d %v", n, err)
	}
	u.Ops[0].Borrowed = &fsm.Borrowed{Tx: fsm.Across{ID: idOf(3), Tick: tick}}
	if err := home.Do(u); err != nil || u.Borrowed().Outcome != fsm.TxOver {
		t.Errorf("it runs after a lender has heard that it never will: %v, %d", err, u.Borrowed().Outcome)
	}
}

// TestBlockingPopWaitsForLock checks that a blocking command does not take a locked key for empty.
// Its timeout could otherwise end before an acknowledged push has been written back.
func TestBlockingPopWaitsForLock(t *testing.T) {
	g := openGroups(t, 1, nil)[0]
	tx := fsm.Across{ID: idOf(1), Node: "a", Home: 2}
	_, err := g.Lend(t.Context(), tx, neededKeys(true, "list"), nil)
	must(t, err)
	u := &fsm.Unit{Ops: []fsm.Op{opOf("BLPOP list 0.01")}, Reply: &resp.Writer{Proto: 2}, Waiter: &fsm.Waiter{Wake: func() {}}}
	done := make(chan error, 1)
	go func() { done <- g.Do(u) }() // It ends with the lock.
	waitUntil(t, "the command waits", func() bool { return g.Participant.waits.Load() > 0 || len(done) > 0 })
	if len(done) > 0 {
		t.Error("the timeout has begun while the key is locked")
	}
	must(t, g.TakeBack(tx.ID, 0, nil))
	must(t, <-done)
}
