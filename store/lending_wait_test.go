package store

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// lender is a group and its neighbour, where transactions run.
type lender struct {
	t       *testing.T
	g, home *Group
}

func newLender(t *testing.T) *lender {
	groups := openGroups(t, 2, nil)
	return &lender{t, groups[0], groups[1]}
}

func (l *lender) lend(id int, keys ...string) (fsm.Across, fsm.Loan) {
	l.t.Helper()
	tick, err := l.home.Ticks()
	must(l.t, err)
	tx := fsm.Across{ID: idOf(id), Node: "a", Home: 2, Tick: tick}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	loan, err := l.g.Lend(ctx, tx, neededKeys(true, keys...), nil)
	must(l.t, err)
	return tx, loan
}

// run runs commands at home with a loan, and gives the keys back.
func (l *lender) run(tx fsm.Across, loan fsm.Loan, lines ...string) {
	l.t.Helper()
	op := fsm.Op{Slot: -1, Borrowed: &fsm.Borrowed{Tx: tx, Loans: []fsm.Loan{loan}}}
	for _, line := range lines {
		op.Tx = append(op.Tx, opOf(line))
	}
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
	must(l.t, l.home.Do(u))
	if u.Borrowed().Outcome != fsm.TxRan {
		l.t.Fatalf("it ends with %d", u.Borrowed().Outcome)
	}
	number, changed, err := l.home.Outcome(tx, 1)
	must(l.t, err)
	must(l.t, l.g.TakeBack(tx.ID, number, changed))
	l.home.Paid(tx.ID, 1)
}

// later runs something beside the test, and returns when it waits for a key.
func (l *lender) later(run func() (string, error)) <-chan string {
	l.t.Helper()
	before, result := l.g.Participant.waits.Load(), make(chan string, 1)
	// Ends with the loan.
	go func() {
		reply, err := run()
		if err != nil {
			reply = err.Error()
		}
		result <- reply
	}()
	waitUntil(l.t, "somebody more waits", func() bool { return l.g.Participant.waits.Load() > before })
	return result
}

func (l *lender) line(line string) <-chan string {
	l.t.Helper()
	return l.later(func() (string, error) { return doLines(l.g, line) })
}

func (l *lender) want(result <-chan string, want string) {
	l.t.Helper()
	select {
	case got := <-result:
		if got != want {
			l.t.Errorf("one who has waited hears %q, want %q", got, want)
		}
	case <-time.After(time.Minute):
		l.t.Fatalf("nobody hears %q", want)
	}
}

// TestFlushWaitsForLoans: what is lent would come back afterwards. Who comes behind it waits, too.
func TestFlushWaitsForLoans(t *testing.T) {
	l := newLender(t)
	k, other := keyOf(l.g, "k"), keyOf(l.g, "other")
	tx, loan := l.lend(1, k)
	flush, set := l.line("FLUSHALL"), l.line("SET "+other+" 1")
	l.run(tx, loan, "SET "+k+" v")
	l.want(flush, "+OK\r\n")
	l.want(set, "+OK\r\n")
	if reply, err := doLines(l.g, "EXISTS "+k, "DBSIZE"); reply != ":0\r\n:1\r\n" || err != nil {
		t.Errorf("afterwards there is %q %v", reply, err)
	}
}

// TestLentForTooLong: a client hears why it can't have its key, and the other commands go on.
func TestLentForTooLong(t *testing.T) {
	l := newLender(t)
	l.g.Participant.waitLimit = 50 * time.Millisecond
	k := keyOf(l.g, "k")
	tx, loan := l.lend(1, k)
	for _, line := range []string{"GET " + k, "SET " + k + " 1", "FLUSHALL"} {
		if reply, err := doLines(l.g, line); !errors.Is(err, ErrLent) || reply != "" {
			t.Errorf("%s: %q %v", line, reply, err)
		}
	}
	if _, err := l.g.Lend(context.Background(), fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, k), nil); !errors.Is(err, ErrLent) {
		t.Errorf("another loan: %v", err)
	}
	l.run(tx, loan, "SET "+k+" v")
	if reply, err := doLines(l.g, "GET "+k); reply != "$1\r\nv\r\n" || err != nil {
		t.Errorf("afterwards there is %q %v", reply, err)
	}
}

// TestStuckLocks checks how long commands and the lock on all keys wait for a key lock. They wait
// longer while its coordinating shard vouches for it, but not forever.
func TestStuckLocks(t *testing.T) {
	for _, c := range []struct {
		name          string
		other         uint64 // It is added to the number of the lock that is vouched for.
		vouched       time.Duration
		stuck, failed time.Duration // From when LockAllKeys does not try, and a command fails.
	}{
		{"no answer", 0, 0, stuckLock, lockWaitTimeout},
		{"another lock progresses", 1, time.Minute, stuckLock, lockWaitTimeout},
		{"the answers end", 0, 10 * time.Second, 10*time.Second + stuckLock, 10*time.Second + stuckLock},
		{"it never ends", 0, time.Minute, longestLock, longestLock},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := openFailing(t, nil)
			loan, err := g.Lend(t.Context(), fsm.Across{ID: idOf(1), Node: "a", Home: 2}, neededKeys(true, "k"), nil)
			must(t, err)
			began, failed := time.Now(), make(chan time.Duration, 1)
			go func() {
				if _, err := doLines(g, "GET k"); !errors.Is(err, ErrLent) {
					t.Errorf("%s: the command gets %v", c.name, err)
				}
				failed <- time.Since(began)
			}()
			go func() {
				for time.Since(began) <= c.vouched && c.vouched > 0 {
					if g.Vouch([]uint64{loan.Number + c.other}); !retry.Sleep(t.Context(), time.Second) {
						return
					}
				}
			}()
			for i, want := range []error{context.DeadlineExceeded, ErrLent} {
				time.Sleep(time.Until(began.Add(c.stuck - time.Second/2 + time.Duration(i)*time.Second)))
				if err := g.LockAllKeys(t.Context(), AllKeysLock{Holder: 1}); !errors.Is(err, want) {
					t.Errorf("%s: after %v, LockAllKeys returns %v, want %v", c.name, time.Since(began), err, want)
				}
			}
			if after := <-failed; after < c.failed || after > c.failed+time.Second/2 {
				t.Errorf("%s: the command fails after %v, want %v", c.name, after, c.failed)
			}
		})
	}
}

// TestSealWaitsForLoans: slots change their group without loans, and get no new ones meanwhile.
func TestSealWaitsForLoans(t *testing.T) {
	l := newLender(t)
	k := keyOf(l.g, "k")
	slot := hashslot.Of([]byte(k))
	slots := fsm.SlotSet{}
	slots.Add(slot, slot)
	tx, loan := l.lend(1, k)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	held := make(chan func(), 1)
	// Ends with the loan.
	go func() {
		open, err := l.g.Hold(ctx, time.Minute, &slots)
		if err != nil {
			t.Error(err)
		}
		held <- open
	}()
	waitUntil(t, "new loans are refused", func() bool {
		short, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		_, err := l.g.Lend(short, fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, k), nil)
		return errors.Is(err, ErrUnserved)
	})
	select {
	case <-held:
		t.Fatal("slots can leave while a key is lent")
	default:
	}
	l.run(tx, loan, "SET "+k+" v")
	(<-held)()
	l.lend(3, k)
}

// TestBlockedClientsAndLoans: the return of a key wakes those who wait for it, in their order, and nobody is served from a key that is lent.
func TestBlockedClientsAndLoans(t *testing.T) {
	l := newLender(t)
	from, to := keyOf(l.g, "from"), keyOf(l.g, "to")
	block := func(line string) *fsm.Waiter {
		w := &fsm.Waiter{Client: 1}
		must(t, l.g.Do(&fsm.Unit{Ops: []fsm.Op{opOf(line)}, Reply: &resp.Writer{Proto: 2}, Waiter: w}))
		return w
	}
	served := func(w *fsm.Waiter, want string) {
		t.Helper()
		waitUntil(t, "a blocked client is served", w.Ended)
		if _, reply, err := w.Result(); string(reply) != want || err != nil {
			t.Errorf("it gets %q %v, want %q", reply, err, want)
		}
	}
	first := block("BLPOP " + from + " 0")
	tx, loan := l.lend(1, from)
	l.run(tx, loan, "RPUSH "+from+" a")
	served(first, fmt.Sprintf("*2\r\n$%d\r\n", len(from))+from+"\r\n$1\r\na\r\n")

	moves := block("BLMOVE " + from + " " + to + " LEFT RIGHT 0")
	tx, loan = l.lend(2, to)
	if reply, err := doLines(l.g, "RPUSH "+from+" b"); reply != ":1\r\n" || err != nil {
		t.Fatal(reply, err)
	}
	if moves.Ended() {
		t.Error("an element goes to a list that is lent")
	}
	l.run(tx, loan, "RPUSH "+to+" first")
	served(moves, "$1\r\nb\r\n")
	if reply, err := doLines(l.g, "LRANGE "+to+" 0 -1"); reply != "*2\r\n$5\r\nfirst\r\n$1\r\nb\r\n" || err != nil {
		t.Errorf("the list is %q %v", reply, err)
	}
}

// TestWatchedKeysAndLoans: a loan is refused whose watch has broken, the return of a changed key breaks watches, and WATCH waits for it.
func TestWatchedKeysAndLoans(t *testing.T) {
	l := newLender(t)
	k, ctx := keyOf(l.g, "k"), context.Background()
	var w, broken, late fsm.Watch
	var touched atomic.Int32
	w.Touched = func() { touched.Add(1) }
	for _, each := range []*fsm.Watch{&w, &broken} {
		must(t, l.g.Watch(each, 0, [][]byte{[]byte(k)}))
		defer l.g.Unwatch(each)
	}
	tx, loan := l.lend(1, k)
	if same, err := l.g.Unchanged(&w); same || err != nil {
		t.Errorf("a lent key counts as unchanged: %v", err)
	}
	if _, ok, err := l.g.Look(&late, neededKeys(false, k)); ok || err != nil {
		t.Errorf("a lent key can be looked at: %v", err)
	}
	watches := l.later(func() (string, error) { return "", l.g.Watch(&late, 0, [][]byte{[]byte(k)}) })
	l.run(tx, loan, "SET "+k+" v")
	l.want(watches, "")
	defer l.g.Unwatch(&late)
	if touched.Load() != 1 || late.Dirty() {
		t.Errorf("watches break %d times, one that came later: %v", touched.Load(), late.Dirty())
	}
	if _, err := l.g.Lend(ctx, fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, k), &broken); !errors.Is(err, ErrWatched) {
		t.Errorf("a loan with a broken watch: %v", err)
	}
	if _, err := l.g.Lend(ctx, fsm.Across{ID: idOf(3), Node: "a", Home: 2}, neededKeys(true, k), &late); err != nil {
		t.Error(err)
	}
}

// TestLargeLoans: too much is refused, and what has grown at home comes back.
func TestLargeLoans(t *testing.T) {
	l := newLender(t)
	k, h := keyOf(l.g, "k"), keyOf(l.home, "h")
	_, err := doLines(l.home, "SETRANGE "+h+" 4000000 x")
	must(t, err)
	tx, loan := l.lend(1, k)
	l.run(tx, loan, "COPY "+h+" "+k)
	if reply, err := doLines(l.g, "STRLEN "+k); reply != ":4000001\r\n" || err != nil {
		t.Errorf("it has %q bytes, %v", reply, err)
	}
	many := make([]string, 150)
	for i := range many {
		many[i] = keyOf(l.g, fmt.Sprint("many", i))
		_, err = doLines(l.g, "SETRANGE "+many[i]+" 900000 x")
		must(t, err)
	}
	if _, err := l.g.Lend(context.Background(), fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, many...), nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a loan of 130 MB in small values: %v", err)
	}
	if len(l.g.Loans()) > 0 {
		t.Error("it stays")
	}
	_, err = doLines(l.g, "SETRANGE "+k+" 5000000 x")
	must(t, err)
	tx, loan = l.lend(3, k)
	l.run(tx, loan, "APPEND "+k+" xy")
	_, err = doLines(l.g, "SETRANGE "+k+" 0 x")
	must(t, err)
	if reply, err := doLines(l.g, "STRLEN "+k); reply != ":5000003\r\n" || err != nil {
		t.Errorf("it has %q bytes, %v", reply, err)
	}

	// Who doesn't need the value gets none, and leaves it alone.
	watch, keys := &fsm.Watch{}, neededKeys(true, k)
	keys[0].NoValue = true
	values, ok, err := l.g.Look(watch, keys)
	if err != nil || !ok || values[0].Value == nil || len(values[0].Value) > 100 {
		t.Errorf("a look without the value: %d bytes, %v %v", len(values[0].Value), ok, err)
	}
	l.g.Unwatch(watch)
	for i, step := range []struct{ line, length string }{{"EXISTS " + k, ":5000003\r\n"}, {"SETNX " + k + " x", ":5000003\r\n"}, {"DEL " + k, ":0\r\n"}} {
		tick, err := l.home.Ticks() // home refuses a transaction that began long ago
		must(t, err)
		tx := fsm.Across{ID: idOf(4 + i), Node: "a", Home: 2, Tick: tick}
		loan, err := l.g.Lend(context.Background(), tx, keys, nil)
		must(t, err)
		if len(loan.Keys) != 1 || loan.Keys[0].Value == nil || len(loan.Keys[0].Value) > 100 {
			t.Fatalf("lent without its value: %d bytes", len(loan.Keys[0].Value))
		}
		l.run(tx, loan, step.line)
		if reply, err := doLines(l.g, "STRLEN "+k); reply != step.length || err != nil {
			t.Errorf("behind %s it has %q bytes, %v", step.line, reply, err)
		}
	}
}

// TestReadOnlyClientsAndLoans: who can't be part of an entry waits for a lent key, too.
func TestReadOnlyClientsAndLoans(t *testing.T) {
	l := newLender(t)
	k := keyOf(l.g, "k")
	tx, loan := l.lend(1, k)
	read := func(line string) <-chan string {
		return l.later(func() (string, error) {
			u := &fsm.Unit{Ops: []fsm.Op{opOf(line)}, Reply: &resp.Writer{Proto: 2}, ReadOnly: true}
			err := l.g.Do(u)
			return string(u.Reply.Buf), err
		})
	}
	get, keys := read("GET "+k), read("KEYS *")
	l.run(tx, loan, "SET "+k+" v")
	l.want(get, "$1\r\nv\r\n")
	l.want(keys, fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(k), k))
}

// TestIdleShardDropsWriteBack checks that a shard without clients drops a completed write-back,
// even if that has taken so long that the record of its transaction has expired.
func TestIdleShardDropsWriteBack(t *testing.T) {
	for _, late := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLender(t)
			k := keyOf(l.g, "k")
			tx, loan := l.lend(1, k)
			op := fsm.Op{Slot: -1, Tx: unitOf("SET " + k + " v").Ops, Borrowed: &fsm.Borrowed{Tx: tx, Loans: []fsm.Loan{loan}}}
			must(t, l.home.Do(&fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}))
			must(t, l.g.Close())
			for remembers := late; remembers; time.Sleep(tickEvery) {
				l.home.View(func(m *fsm.Machine) { remembers = m.KeyLoans.Remembers() })
			}
			before := len(l.home.Debts())
			l.home.Paid(tx.ID, 1)
			if time.Sleep(2 * tickEvery); before != 1 || len(l.home.Debts()) != 0 {
				t.Errorf("late %v: of %d write-backs, %d remain", late, before, len(l.home.Debts()))
			}
		})
	}
}
