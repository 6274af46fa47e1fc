package forward

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

// TestLeaderChanges: a client's write is on its way to a node that has just lost leadership. The next leader runs it, once.
func TestLeaderChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		a, before, next := nodes[0], nodes[1], nodes[2]
		a.leader.Store(before)
		before.asked = func() { a.leader.Store(next) }
		next.leads.Store(true)
		var reports []string // The slow log gets forwarded commands from these.
		for _, n := range nodes {
			n.fw.opt.OnUnit = func(u *fsm.Unit, from string) {
				reports = append(reports, n.name+" ran "+u.Ops[0].Cmd.Name+" for "+from)
			}
		}
		u := unit("INCR", "n")
		if err := a.fw.Group().Do(u); err != nil || string(u.Reply.Buf) != ":1\r\n" {
			t.Errorf("%v, %q", err, u.Reply.Buf)
		}
		synctest.Wait()
		if want := "c ran INCR for " + a.m.Nodes[a.id].Addr(); len(reports) != 1 || reports[0] != want {
			t.Errorf("got the reports %q, want only %q", reports, want)
		}
		if before.has("n") != "" || next.has("n") != "1" {
			t.Errorf("the former leader has %q, the next one %q", before.has("n"), next.has("n"))
		}
	})
}

// TestReadBecomesWrite checks a PFCOUNT that has to update its cache, and whose first attempt reaches
// a former leader. The follower's replica must not get the command again, because it is now a write.
func TestReadBecomesWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		a, before, next := nodes[0], nodes[1], nodes[2]
		for _, n := range nodes {
			if err := n.g.Do(unit("PFADD", "h", "x")); err != nil {
				t.Fatal(err)
			}
		}
		// Each attempt asks for the replica twice: to see whether it leads, and then to read from it.
		a.leads.Store(true)
		a.asked, a.readsHere = func() { a.leads.Store(!a.leads.Load()) }, true
		a.leader.Store(before)
		before.asked = func() { a.leader.Store(next) }
		next.leads.Store(true)
		u := unit("PFCOUNT", "h")
		if err := a.fw.Group().Do(u); err != nil || string(u.Reply.Buf) != ":1\r\n" {
			t.Errorf("%v, %q", err, u.Reply.Buf)
		}
	})
}

// TestLeaderDies: the leader is lost when it has got a command. Nobody but the client may repeat a write: it may have run. A read is repeated.
func TestLeaderDies(t *testing.T) {
	for command, want := range map[string]error{"INCR": store.ErrUncertain, "GET": nil} {
		t.Run(command, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := newFakes(t, 3)
				defer closeFakes(nodes)
				a, dies, next := nodes[0], nodes[1], nodes[2]
				a.leader.Store(dies)
				dies.leads.Store(true)
				next.leads.Store(true)
				dies.asked = func() {
					if a.leader.CompareAndSwap(dies, next) {
						a.net.Crash(dies.name)
					}
				}
				u := unit(command, "n")
				if err := a.fw.Group().Do(u); err != want || err == nil && string(u.Reply.Buf) != "$-1\r\n" {
					t.Errorf("%v, %q", err, u.Reply.Buf)
				}
				if got := next.has("n"); got != "" {
					t.Errorf("the next leader has run it, too: %s", got)
				}
			})
		})
	}
}

// TestLostReadIsNotUncertain loses the answer to a read at a node that then stops retrying, because it is
// cut off. The session must learn that nothing was executed.
func TestLostReadIsNotUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 2)
		defer closeFakes(nodes)
		a, dies := nodes[0], nodes[1]
		a.leader.Store(dies)
		dies.leads.Store(true)
		dies.asked = func() {
			if !a.cut.Swap(true) {
				a.net.Crash(dies.name)
			}
		}
		if err := a.fw.Group().Do(unit("GET", "n")); err != store.ErrNotLeader {
			t.Errorf("GET fails with %v", err)
		}
	})
}

// TestGoneBeforeNextAttempt: a client closes its connection while its write looks for a leader. It isn't begun then: the client may have sent it
// again elsewhere.
func TestGoneBeforeNextAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 3)
		defer closeFakes(nodes)
		a, before, next := nodes[0], nodes[1], nodes[2]
		a.leader.Store(before)
		before.asked = func() { a.leader.Store(next) }
		next.leads.Store(true)
		u := unit("INCR", "n")
		u.Abandoned = func() bool { return a.leader.Load() == next }
		if err := a.fw.Group().Do(u); !errors.Is(err, store.ErrAbandoned) {
			t.Errorf("%v, %q", err, u.Reply.Buf)
		}
		if got := next.has("n"); got != "" {
			t.Errorf("it has run: %s", got)
		}
	})
}

// TestGoneWhileItWaitsThere: a client closes its connection while its write waits at the leader, for a key that a transaction has. The leader
// doesn't begin it either.
func TestGoneWhileItWaitsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 2)
		defer closeFakes(nodes)
		a, leader := nodes[0], nodes[1]
		a.leader.Store(leader)
		leader.leads.Store(true)
		tx := fsm.Across{ID: "a transaction", Node: leader.id, Home: First + 1}
		if _, err := leader.g.Lend(context.Background(), tx, []fsm.NeededKey{{Key: []byte("n"), Writes: true}}, nil); err != nil {
			t.Fatal(err)
		}
		u, sent := unit("INCR", "n"), time.Now()
		u.Abandoned = func() bool { return time.Since(sent) > time.Second }
		if err := a.fw.Group().Do(u); !errors.Is(err, store.ErrUncertain) { // nobody hears it
			t.Errorf("%v, %q", err, u.Reply.Buf)
		}
		synctest.Wait() // the leader knows that nobody waits
		if err := leader.g.TakeBack(tx.ID, 0, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := leader.has("n"); got != "" {
			t.Errorf("it has run: %s", got)
		}
	})
}
