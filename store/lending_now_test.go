package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// ask has a transaction of a node ask for a key, now or in its turn, and returns who hears the answer.
func (l *lender) ask(id int, node string, now bool, keys ...string) <-chan string {
	said := make(chan string, 1)
	tx := fsm.Across{ID: idOf(id), Node: node, Home: 2}
	// Ends with the loan.
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		var err error
		if now {
			_, _, err = l.g.LendNow(ctx, tx, neededKeys(true, keys...), nil, 1000)
		} else {
			_, err = l.g.Lend(ctx, tx, neededKeys(true, keys...), nil)
		}
		if err != nil {
			said <- err.Error()
			return
		}
		said <- "lent"
	}()
	return said
}

// waits returns when somebody more waits than before.
func (l *lender) waits(before int64) {
	l.t.Helper()
	waitUntil(l.t, "somebody more waits", func() bool { return l.g.Participant.waits.Load() > before })
}

// TestLendNow: who asks all lenders at the same time waits only for transactions of its own node, whoever else stands between.
func TestLendNow(t *testing.T) {
	l := newLender(t)
	a, b := keyOf(l.g, "a"), keyOf(l.g, "b")
	l.want(l.ask(1, "x", true, a), "lent")
	l.want(l.ask(2, "y", true, a), ErrLent.Error())

	l.want(l.ask(3, "y", true, b), "lent")
	plain := l.line("INCR " + a)
	own := l.ask(4, "x", true, a) // behind a client who waits for the same
	l.waits(1)
	must(t, l.g.TakeBack(idOf(1), 0, nil))
	l.want(plain, ":1\r\n")
	l.want(own, "lent")
}

// TestLendNowBehindOthers: it doesn't wait behind somebody who waits for another node, nor behind another node's transaction that has its turn first.
func TestLendNowBehindOthers(t *testing.T) {
	l := newLender(t)
	a, b := keyOf(l.g, "a"), keyOf(l.g, "b")
	l.want(l.ask(1, "x", true, a), "lent")
	l.want(l.ask(2, "y", true, b), "lent")
	plain := l.later(func() (string, error) { // a transaction with both keys
		u := &fsm.Unit{Ops: []fsm.Op{{Tx: []fsm.Op{opOf("INCR " + a), opOf("INCR " + b)}, Slot: -1}}, Reply: &resp.Writer{Proto: 2}}
		err := l.g.Do(u)
		return string(u.Reply.Buf), err
	})
	l.want(l.ask(3, "x", true, a), ErrLent.Error())
	must(t, l.g.TakeBack(idOf(1), 0, nil))
	must(t, l.g.TakeBack(idOf(2), 0, nil))
	l.want(plain, "*2\r\n:1\r\n:1\r\n")

	l.want(l.ask(4, "x", true, a), "lent")
	inTurn := l.ask(5, "y", false, a)
	l.waits(0)
	l.want(l.ask(6, "x", true, a), ErrLent.Error())
	must(t, l.g.TakeBack(idOf(4), 0, nil))
	l.want(inTurn, "lent")
}

// TestLendNowBehindTwoKeys checks that a waiting command does not make a transaction wait for another with
// which it shares no key. Their node has not ordered them, so they could deadlock.
func TestLendNowBehindTwoKeys(t *testing.T) {
	l := newLender(t)
	a, b := "{"+keyOf(l.g, "a")+"}1", "{"+keyOf(l.g, "a")+"}2"
	l.want(l.ask(1, "x", true, a), "lent")
	plain := l.line("EXISTS " + a + " " + b)
	l.want(l.ask(2, "x", true, b), ErrLent.Error())
	must(t, l.g.TakeBack(idOf(1), 0, nil))
	l.want(plain, ":0\r\n")
}

// TestLargeStays: a group lends nothing if its values are larger than what was asked for, and says which.
func TestLargeStays(t *testing.T) {
	l := newLender(t)
	small, large := keyOf(l.g, "small"), keyOf(l.g, "large")
	for k, size := range map[string]int{small: 10, large: 100_000} {
		if got, err := doLines(l.g, "SET "+k+" "+strings.Repeat("x", size)); err != nil || got != "+OK\r\n" {
			t.Fatal(got, err)
		}
	}
	tx := fsm.Across{ID: idOf(1), Node: "a", Home: 2}
	keys := neededKeys(true, small, large)
	_, is, err := l.g.LendNow(t.Context(), tx, keys, nil, 50_000)
	if err != nil || is.Key != 1 || is.Bytes < 100_000 || is.Bytes > 200_000 || len(l.g.Loans()) > 0 {
		t.Errorf("it says %+v, %v, and has lent %d", is, err, len(l.g.Loans()))
	}
	keys[1].NoValue = true
	if loan, is, err := l.g.LendNow(t.Context(), tx, keys, nil, 50_000); err != nil || is != (Large{}) || len(loan.Keys) != 2 {
		t.Errorf("without that value it says %+v, %v", is, err)
	}
}

// TestHomeRefuses: a home that isn't the highest group doesn't keep a transaction waiting that has keys of others.
func TestHomeRefuses(t *testing.T) {
	l := newLender(t)
	far, own := keyOf(l.home, "far"), keyOf(l.g, "own")
	run := func(id int) (fsm.Outcome, error) {
		tick, err := l.g.Ticks()
		must(t, err)
		tx := fsm.Across{ID: idOf(id), Node: "a", Home: 1, Tick: tick}
		loan, _, err := l.home.LendNow(t.Context(), tx, neededKeys(true, far), nil, 1000)
		must(t, err)
		u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Ops: []fsm.Op{{Tx: []fsm.Op{opOf("INCR " + far), opOf("INCR " + own)}, Slot: -1,
			Borrowed: &fsm.Borrowed{Tx: tx, Loans: []fsm.Loan{loan}, Now: true}}}}
		err = l.g.Do(u)
		if err != nil {
			must(t, l.home.TakeBack(tx.ID, 0, nil))
		}
		return u.Outcome(), err
	}
	l.want(l.ask(1, "a", true, own), "lent")
	if outcome, err := run(2); !errors.Is(err, ErrLent) {
		t.Errorf("outcome %d, %v", outcome, err)
	}
	must(t, l.g.TakeBack(idOf(1), 0, nil))
	if outcome, err := run(3); outcome != fsm.TxRan || err != nil {
		t.Errorf("outcome %d, %v", outcome, err)
	}
}
