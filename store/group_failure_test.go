package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// This file checks what a shard answers after it has lost something that its operations need.

// ability is a set of things that an operation needs from a shard.
type ability int

const (
	leads   ability = 1 << iota // It is the primary, as far as it knows.
	quorum                      // A majority answers.
	hasData                     // Its state is usable.
	hasDisk                     // Its log accepts clients' writes.

	toRead   = leads | quorum | hasData
	toCommit = toRead
	toWrite  = toCommit | hasDisk
)

// A failure takes abilities from a serving shard. It must be caused in a synctest bubble.
type failure struct {
	name  string
	loses ability
	errs  []error // The errors that describe it.
	cause func(*Group)
}

func addAbsentVoter(g *Group) { g.raft.AddVoter("b", "nowhere", 0, 0) }

var failures = []failure{
	{"healthy", 0, nil, func(*Group) {}},
	{"closed", leads | quorum, []error{ErrClosed, ErrNotLeader}, func(g *Group) { go g.Close() }},
	{"cut off", quorum, []error{ErrNoQuorum, ErrNotLeader, ErrUncertain}, addAbsentVoter},
	{"deposed", leads | quorum, []error{ErrNotLeader}, func(g *Group) {
		for addAbsentVoter(g); g.Serving() != 0; {
			time.Sleep(100 * time.Millisecond)
		}
	}},
	{"loading", hasData, []error{ErrLoading, ErrNotLeader, ErrUncertain, errRebuilt}, func(g *Group) {
		g.Blocked.waiters.Drop(fsm.Deposed) // As in onFollower, which accompanies a snapshot from another node.
		g.Startup.Drop()
	}},
	{"diverged", hasData, []error{ErrNotLeader, ErrUncertain, errRebuilt}, func(g *Group) {
		g.update(func(*fsm.Machine) { g.stopApplying(&fsm.DivergedError{}) })
	}},
	{"full", hasDisk, []error{ErrNoSpace}, func(g *Group) { g.sizeEstimate.stuck.Store(true) }},
}

func (f failure) hit(g *Group) {
	f.cause(g)
	synctest.Wait()
}

func (f failure) explains(err error) bool {
	return slices.ContainsFunc(f.errs, func(e error) bool { return errors.Is(err, e) })
}

// openFailing opens a shard that has all slots, and can survive each of the failures.
func openFailing(t *testing.T, observer Observer) *Group {
	return openGroups(t, 1, func(o *GroupOptions) {
		log := raft.NewInmemStore()
		o.Replica.Files.Log, o.Replica.Files.Stable = log, log
		o.Machine.Cluster, o.Machine.Databases, o.Observer = false, 1, observer
		o.OnDiverged = func(*Group, *fsm.DivergedError) {}
	})[0]
}

func unitOf(line string) *fsm.Unit {
	return &fsm.Unit{Ops: []fsm.Op{opOf(line)}, Reply: &resp.Writer{Proto: 2}}
}

func errOf[T any](_ T, err error) error { return err }

// errIf turns an operation's refusal without a reason into an error that all failures explain.
func errIf(refused bool) error {
	if refused {
		return errors.Join(ErrNotLeader, ErrNoSpace)
	}
	return nil
}

// TestOperationsAfterFailure runs each operation after each failure. It must return an error that
// describes the failure if it needs what was lost, and otherwise succeed.
func TestOperationsAfterFailure(t *testing.T) {
	ctx, keys := context.Background(), neededKeys(true, "k")
	locked, fresh := fsm.Across{ID: idOf(1), Node: "a", Home: 2}, fsm.Across{ID: idOf(2), Node: "a", Home: 2}
	series, err := timeseries.ParseQuery(timeseries.MGet, bytes.Fields([]byte("FILTER a=b")))
	must(t, err)
	// run checks the reply too, which must be empty after an error.
	run := func(line, want string, do func(*Group, *fsm.Unit) error) func(*Group) error {
		return func(g *Group) error {
			u := unitOf(line)
			if strings.HasPrefix(line, "BL") || strings.HasPrefix(line, "XREAD") {
				u.Waiter = &fsm.Waiter{}
			}
			u.Ops[0].Try = strings.HasPrefix(line, "EVAL")
			err := do(g, u)
			if got := string(u.Reply.Buf); err == nil && got != want || err != nil && got != "" {
				return fmt.Errorf("the reply is %q after %v", got, err)
			}
			if u.Waiter != nil && u.Waiter.Blocked() != (err == nil) && !u.Waiter.Ended() {
				return fmt.Errorf("blocked is %v after %v", u.Waiter.Blocked(), err)
			}
			return err
		}
	}
	file := func(_ fsm.SnapshotPart, done func(), err error) error {
		if err == nil {
			done()
		}
		return err
	}
	const value = "$1\r\nv\r\n"
	operations := []struct {
		name  string
		needs ability
		run   func(*Group) error
	}{
		{"GET", toRead, run("GET k", value, (*Group).Do)},
		{"SET", toWrite, run("SET k v", "+OK\r\n", (*Group).Do)},
		{"script that reads", toRead, run("EVAL return(redis.call('GET',KEYS[1])) 1 k", value, (*Group).Do)},
		{"script that writes", toWrite, run("EVAL return(redis.call('APPEND',KEYS[1],1)) 1 k", ":2\r\n", (*Group).Do)},
		{"DoStale", hasData, run("GET k", value, (*Group).DoStale)},
		{"DoLinearizable", hasData, run("GET k", value, func(g *Group, u *fsm.Unit) error { return g.DoLinearizable(u, 1) })},
		{"ReadHere", hasData, run("GET k", value, func(g *Group, u *fsm.Unit) error { return errIf(!g.ReadHere(u, 1)) })},
		{"XREAD", toRead, run("XREAD BLOCK 0 STREAMS s $", "", (*Group).Do)},
		{"BLPOP", toRead, run("BLPOP list 0", "", (*Group).Do)},
		{"Propose", toWrite, func(g *Group) error { return g.Propose(&fsm.Unit{}) }},
		{"ProposeSeed", toWrite, func(g *Group) error { return g.Comparison.ProposeSeed(1) }},
		{"AppliedHere", hasData, func(g *Group) error { return errIf(g.Comparison.AppliedHere() == 0) }},
		{"ReadIndex", toRead, func(g *Group) error { return errOf(g.ReadIndex()) }},
		{"RestoreStatus", toRead, func(g *Group) error { return errOf(g.RestoreStatus(1)) }},
		{"Watch", leads | quorum, func(g *Group) error { return g.Watch(&fsm.Watch{}, 0, [][]byte{[]byte("k")}) }},
		{"Ticks", leads | quorum, func(g *Group) error { return errOf(g.Ticks()) }},
		{"Unchanged", toRead, func(g *Group) error { return errOf(g.Unchanged(&fsm.Watch{})) }},
		{"Look", hasData, func(g *Group) error { _, _, err := g.Look(&fsm.Watch{}, keys); return err }},
		{"Ask", hasData, func(g *Group) error {
			_, _, _, err := g.Ask(&fsm.Watch{}, keys, []fsm.Op{opOf("GET k")}, 2)
			return err
		}},
		{"Lend", toWrite, func(g *Group) error { return errOf(g.Lend(ctx, fresh, keys, nil)) }},
		{"TakeBack", toCommit, func(g *Group) error { return g.TakeBack(locked.ID, 0, nil) }},
		{"Outcome", toCommit, func(g *Group) error { _, _, err := g.Outcome(fresh, 2); return err }},
		{"coordinate", toWrite, run("SET k v", "*1\r\n+OK\r\n", func(g *Group, u *fsm.Unit) error {
			u.Ops = []fsm.Op{{Slot: -1, Tx: u.Ops, Borrowed: &fsm.Borrowed{Tx: fresh}}}
			return g.Do(u)
		})},
		{"Find", hasData, func(g *Group) error { return unless(ErrOtherIndex, errOf(g.Search.Find(IndexRef{}))) }},
		{"Read", toRead, func(g *Group) error { return unless(ErrOtherIndex, errOf(g.Search.Read(ctx, IndexRead{}))) }},
		{"Series", toRead, func(g *Group) error {
			_, _, err := g.Search.Series(ctx, 0, series, 0)
			return unless(ErrKeysLocked, err)
		}},
		{"Follow", toRead, func(g *Group) error { return file(g.Follow(fsm.File{}, func() {})) }},
		{"FollowHere", hasData, func(g *Group) error { return file(g.FollowHere(fsm.File{}, func() {})) }},
		{"Export", hasData, func(g *Group) error { return file(g.Export(fsm.File{}, func(*fsm.Stats, int64) {})) }},
		{"Snapshot", hasData, func(g *Group) error {
			s, err := groupFSM{g}.Snapshot()
			if err == nil {
				s.Release()
			}
			return err
		}},
		{"Copy", leads, func(g *Group) error {
			aSnapshot(t, g.files.Snapshots, 1, 1)
			saved, err := HistoryOf(g).Newest()
			must(t, err)
			return errIf(errors.Is(saved.Copy(io.Discard), errNoLeader))
		}},
		{"AddLearner", leads | quorum, func(g *Group) error { return g.AddLearner("c", "absent") }},
		{"Reload", hasData, func(g *Group) error { return g.Snapshots.Reload() }},
	}
	for _, f := range failures {
		for _, op := range operations {
			synctest.Test(t, func(t *testing.T) {
				g := openFailing(t, nil)
				must(t, errOf(doLines(g, "SET k v", "EVAL return(redis.call('GET',KEYS[1])) 1 k")))
				must(t, errOf(g.Lend(ctx, locked, neededKeys(true, "locked"), nil)))
				f.hit(g)
				if err, lost := op.run(g), op.needs&f.loses != 0; lost && !f.explains(err) || !lost && err != nil {
					t.Errorf("%s in a shard that is %s: %v", op.name, f.name, err)
				}
			})
		}
	}
}

// unless returns err, or nil if it is the expected one.
func unless(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// TestFailedLoadKeepsData checks that DEBUG RELOAD and the import of a file report a failure before
// they replace the state, and that the shard then still takes writes and key locks.
func TestFailedLoadKeepsData(t *testing.T) {
	file := rdbOf(t, 10)
	reload := func(open func() (*os.File, error)) func(*Group) error {
		return func(g *Group) error { g.files.Temp = open; return g.Reload() }
	}
	load := func(g *Group) error { return errOf(g.Import(bytes.NewReader(file), false)) }
	for name, fail := range map[string]func(*Group) error{
		"no directory":   reload(nil),
		"no file":        reload(func() (*os.File, error) { return nil, errInjected }),
		"read-only file": reload(func() (*os.File, error) { return os.Open(t.TempDir()) }),
		"truncated file": func(g *Group) error { return errOf(g.Import(bytes.NewReader(file[:len(file)-12]), false)) },
		"two replicas":   func(g *Group) error { must(t, g.AddLearner("b", "absent")); return load(g) },
		"locked key": func(g *Group) error {
			must(t, errOf(g.Lend(context.Background(), fsm.Across{ID: idOf(1), Node: "a", Home: 2}, neededKeys(true, "other"), nil)))
			return load(g)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := openFailing(t, nil)
			must(t, errOf(doLines(g, "SET k 1")))
			if fail(g) == nil {
				t.Errorf("%s: it reports success", name)
			}
			if got, err := doLines(g, "INCR k", "EXISTS key:1"); got != ":2\r\n:0\r\n" {
				t.Errorf("%s: the shard then replies %q, %v", name, got, err)
			}
			must(t, errOf(g.Lend(t.Context(), fsm.Across{ID: idOf(2), Node: "a", Home: 2}, neededKeys(true, "k"), nil)))
		})
	}
}

// entryHook is an Observer that is called between two entries.
type entryHook struct {
	Observer
	after func()
}

func (h *entryHook) Entry(int, int, time.Duration) {
	if h.after != nil {
		h.after()
	}
}

// TestRequestsDuringFailure queues random batches, which serve blocked clients or wait for a locked
// key, and lets the shard fail between two entries. Each batch must get exactly one answer.
// It must have run completely after a success, and not at all after an error but ErrUncertain.
func TestRequestsDuringFailure(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	commands := []string{"EVAL return(redis.call('RPUSH',KEYS[1],1)) 1 q", "EVAL return(1) 0", "RPUSH q 1", "LLEN q", "INCR locked"}
	for round := range 12 * len(failures) {
		synctest.Test(t, func(t *testing.T) {
			f, hook := failures[round%len(failures)], &entryHook{}
			g := openFailing(t, hook)
			must(t, errOf(g.Lend(t.Context(), fsm.Across{ID: idOf(1), Node: "a", Home: 2}, neededKeys(true, "locked"), nil)))
			var waiters []*fsm.Waiter
			for range 1 + r.IntN(5) {
				u := unitOf("BLPOP q 0")
				u.Waiter = &fsm.Waiter{}
				must(t, g.Do(u))
				waiters = append(waiters, u.Waiter)
			}
			var reqs []*request
			for i := range 8 {
				lines := []string{fmt.Sprint("EVAL return(redis.call('INCR',KEYS[1])) 1 ran", i)}
				for range r.IntN(3) {
					lines = append(lines, commands[r.IntN(len(commands))])
				}
				q := requestOf(strings.Join(lines, ";"))
				q.done = make(chan error, 2) // There is room for a second answer, which is a fault.
				reqs = append(reqs, q)
			}
			entries, proceed := 1+r.IntN(3), make(chan struct{})
			synctest.Wait()
			hook.after = func() {
				if entries--; entries == 0 {
					<-proceed
				}
			}
			g.queue.putBack(reqs)
			synctest.Wait()
			f.hit(g)
			close(proceed)
			time.Sleep(lockWaitTimeout + time.Second)
			synctest.Wait()

			for i, q := range reqs {
				if len(q.done) != 1 {
					t.Fatalf("%s: batch %d has %d answers", f.name, i, len(q.done))
				}
				err, ran, key := <-q.done, false, []byte(fmt.Sprint("ran", i))
				g.View(func(m *fsm.Machine) { ran = m.Keyspace().DB(0).Find(hashslot.Of(key), key) != nil })
				switch replies := len(resp.Split(q.unit.Reply.Buf)); {
				case err == nil && (replies != len(q.unit.Ops) || !ran && !g.Startup.Absent()):
					t.Errorf("%s: batch %d succeeds with the replies %q; ran: %v", f.name, i, q.unit.Reply.Buf, ran)
				case err == nil, errors.Is(err, ErrUncertain) && f.loses&toCommit != 0:
				case ran || !f.explains(err) && !errors.Is(err, ErrLent):
					t.Errorf("%s: batch %d gets %v; ran: %v", f.name, i, err, ran)
				}
			}
			if l := &g.Participant; len(l.waiting) != 0 || l.waits.Load() != 0 {
				t.Errorf("%s: %d answered batches are still queued, and %d are counted", f.name, len(l.waiting), l.waits.Load())
			}
			if f.loses&quorum != 0 && slices.ContainsFunc(waiters, func(w *fsm.Waiter) bool { return !w.Ended() }) {
				t.Errorf("%s: a client is still blocked", f.name)
			}
		})
	}
}

// faultyHost is a participant's shard that seems to lose its leadership at an injected fault.
type faultyHost struct {
	participantHost
	*faults
}

func (h faultyHost) Confirm() error { return h.call(h.participantHost.Confirm) }

func (h faultyHost) Serving() uint64 {
	if h.next() != nil {
		return 0
	}
	return h.participantHost.Serving()
}

// TestTransactionStepsFail fails the n-th check of leadership in a cross-shard transaction, for
// every n. Only steps that report an error are repeated, so a false success loses the result.
func TestTransactionStepsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, f := newLender(t), &faults{}
		small, large := keyOf(l.g, "small"), keyOf(l.g, "large")
		const size = 5 << 18 // It is transferred in parts.
		must(t, errOf(doLines(l.g, fmt.Sprintf("SETRANGE %s %d x", large, size-1))))
		synctest.Wait()
		l.g.Participant.primary, l.home.Participant.primary = faultyHost{l.g, f}, faultyHost{l.home, f}
		step := func(run func() error) {
			if err := run(); err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, errInjected) {
				t.Fatal(err)
			} else if err != nil {
				must(t, run())
			}
		}
		f.each(func(n int) {
			tx, loan, changed := fsm.Across{ID: idOf(n), Node: "a", Home: 2}, fsm.Loan{}, []fsm.HeldKey{}
			step(func() (err error) { tx.Tick, err = l.home.Ticks(); return err })
			step(func() (err error) {
				loan, err = l.g.Lend(t.Context(), tx, neededKeys(true, small, large), nil)
				return err
			})
			step(func() error {
				return l.home.Do(&fsm.Unit{Ops: []fsm.Op{{Slot: -1, Tx: []fsm.Op{opOf("APPEND " + small + " x"), opOf("APPEND " + large + " x")},
					Borrowed: &fsm.Borrowed{Tx: tx, Loans: []fsm.Loan{loan}}}}})
			})
			step(func() (err error) { loan.Number, changed, err = l.home.Outcome(tx, 1); return err })
			step(func() error { return l.g.TakeBack(tx.ID, loan.Number, changed) })
			if locks := l.g.Loans(); len(locks) > 0 {
				t.Fatalf("fault %d: the keys are still locked: %v", n, locks)
			}
			if got, err := doLines(l.g, "STRLEN "+small, "STRLEN "+large); got != fmt.Sprintf(":%d\r\n:%d\r\n", n, size+n) {
				t.Fatalf("fault %d: the lengths are %q, %v", n, got, err)
			}
		})
	})
}
