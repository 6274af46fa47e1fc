package forward

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store"
)

// withPrimary runs a test with a node that forwards to a primary, on a virtual clock.
func withPrimary(t *testing.T, test func(t *testing.T, follower, primary *fakeNode)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newFakes(t, 2)
		defer closeFakes(nodes)
		nodes[0].leader.Store(nodes[1])
		nodes[1].leads.Store(true)
		test(t, nodes[0], nodes[1])
	})
}

func (n *fakeNode) mustDo(u *fsm.Unit) string {
	n.t.Helper()
	if err := n.fw.Group().Do(u); err != nil {
		n.t.Fatal(err)
	}
	return string(u.Reply.Buf)
}

func (n *fakeNode) blockOn(key string) *fsm.Waiter {
	u := unit("BLPOP", key, "0")
	u.Waiter = &fsm.Waiter{Wake: func() {}}
	n.mustDo(u)
	return u.Waiter
}

// loseFirst makes the first call of a service fail before it has an effect.
func (n *fakeNode) loseFirst(svc byte) {
	var lost atomic.Bool
	n.mux.Handle(svc, func(ctx context.Context, from string, req []byte) ([]byte, error) {
		if !lost.Swap(true) {
			return nil, errors.New("lost")
		}
		return n.fw.Group().services()[svc](ctx, from, req)
	})
}

func TestWatchExtendedAfterReconnect(t *testing.T) {
	for conflict, want := range map[bool]string{false: "*1\r\n:1\r\n", true: "*-1\r\n"} {
		withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
			tx := fsm.Op{Tx: unit("INCR", "n").Ops, Slot: -1, Watch: &fsm.Watch{}}
			watch := func(key string) {
				if err := follower.fw.Group().Watch(tx.Watch, 0, [][]byte{[]byte(key)}); err != nil {
					t.Fatal(err)
				}
			}
			if watch("first"); conflict {
				follower.net.Reset(follower.name, primary.name)
				synctest.Wait()
				primary.mustDo(unit("SET", "first", "changed"))
			}
			watch("second")
			if got := follower.mustDo(&fsm.Unit{Ops: []fsm.Op{tx}, Reply: &resp.Writer{Proto: 2}}); got != want {
				t.Errorf("conflict %v: EXEC replies %q, want %q", conflict, got, want)
			}
		})
	}
}

// TestUnansweredWatchIsNotUncertain checks the error of a WATCH, which has no effect to be in doubt about.
func TestUnansweredWatchIsNotUncertain(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		primary.mux.Handle(SvcWatch, func(context.Context, string, []byte) ([]byte, error) { return nil, errors.New("lost") })
		err := follower.fw.Group().Watch(&fsm.Watch{}, 0, [][]byte{[]byte("key")})
		if err == nil || errors.Is(err, store.ErrUncertain) {
			t.Errorf("WATCH has failed with %v", err)
		}
	})
}

func TestEndOfWaitIsLost(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		primary.loseFirst(SvcEndWait)
		gone, patient := follower.blockOn("jobs"), follower.blockOn("jobs")
		gone.End(fsm.Left)
		time.Sleep(time.Minute)
		primary.mustDo(unit("RPUSH", "jobs", "job"))
		if time.Sleep(time.Second); !patient.Ended() {
			t.Fatal("the job went to a client that had left")
		}
		if _, reply, err := patient.Result(); string(reply) != "*2\r\n$4\r\njobs\r\n$3\r\njob\r\n" {
			t.Errorf("BLPOP replies %q, %v", reply, err)
		}
	})
}

func TestResultOfWaitIsLost(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		follower.loseFirst(SvcWaitEnded)
		w := follower.blockOn("jobs")
		primary.mustDo(unit("RPUSH", "jobs", "job"))
		if time.Sleep(time.Second); !w.Ended() {
			t.Error("the client is still blocked")
		}
	})
}

// TestUnnoticedRestart covers a node that connects again before its old connections have timed out.
func TestUnnoticedRestart(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		follower.blockOn("old")
		follower.fw = New(follower, follower.fw.opt)
		follower.fw.Offer()
		w := follower.blockOn("new")
		primary.mustDo(unit("RPUSH", "old", "job"))
		if time.Sleep(time.Second); w.Ended() {
			t.Error("a client got the reply for one of the previous process")
		}
	})
}

// TestPrimaryForgetsWait covers a primary that has restarted unnoticed, or has removed the client's node.
func TestPrimaryForgetsWait(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		w := follower.blockOn("jobs")
		primary.fw.Group().serving.dropNode(follower.id)
		if time.Sleep(time.Minute); !w.Ended() {
			t.Error("the client is still blocked")
		}
	})
}

// TestCleanUpDuringScript would deadlock if the end of a watch waited for a shard's lock.
func TestCleanUpDuringScript(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		w := &fsm.Watch{}
		if err := follower.fw.Group().Watch(w, 0, [][]byte{[]byte("key")}); err != nil {
			t.Fatal(err)
		}
		primary.fw.Group().replica().View(func(*fsm.Machine) { primary.fw.Lost(follower.ID()) })
	})
}

// TestDrainEndsWaits checks that a stopping primary reports the end of each wait before it closes.
func TestDrainEndsWaits(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		w := follower.blockOn("jobs")
		if primary.fw.Drain(); !w.Ended() {
			t.Fatal("the wait continues")
		}
		if end, _, err := w.Result(); end != fsm.Deposed || err != nil {
			t.Errorf("the wait ended with %v, %v", end, err)
		}
	})
}

func TestEarlyResultSurvivesDisconnect(t *testing.T) {
	f, u := newGroup(&Forwarder{}, First), unit("BLPOP", "jobs", "0")
	u.Waiter = &fsm.Waiter{Wake: func() {}}
	const number = 1
	w := f.registerWait(number, "primary", 0, u, nil)
	f.finishWait(number, &waitEnd{end: fsm.Served, reply: []byte("+job\r\n")})
	f.endWaitsAt("primary")
	f.beginWait(number, w, u.Waiter, answer{}, func(fsm.End) {})
	if _, reply, err := u.Waiter.Result(); string(reply) != "+job\r\n" || err != nil {
		t.Errorf("BLPOP replies %q, %v", reply, err)
	}
}

// TestRecoveryHoldsNoSlot loses a write, whose outcome must then be recovered. That can last for a whole
// outage, so it must not count against the limit of forwarded batches.
func TestRecoveryHoldsNoSlot(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, primary *fakeNode) {
		primary.loseFirst(svcTicketUnit)
		follower.leads.Store(true) // A ticket needs a local replica.
		var held atomic.Int64
		synctest.Wait()
		follower.asked = func() { held.Store(int64(len(follower.fw.inFlight))) }
		err := follower.fw.Group().forward(follower.m.Nodes[primary.id], unit("INCR", "n"))
		if err == nil || held.Load() != 0 {
			t.Errorf("recovery has held %d slots, and ended with %v", held.Load(), err)
		}
	})
}

// TestClientLeavesWhileWaitingForSlot checks that its write is dropped, because it could undo a later one.
func TestClientLeavesWhileWaitingForSlot(t *testing.T) {
	withPrimary(t, func(t *testing.T, follower, _ *fakeNode) {
		for range cap(follower.fw.inFlight) {
			follower.fw.inFlight <- struct{}{}
		}
		var left atomic.Bool
		time.AfterFunc(time.Second, func() { left.Store(true); <-follower.fw.inFlight })
		u := unit("SET", "k", "old")
		u.Abandoned = left.Load
		if err := follower.fw.Group().Do(u); !errors.Is(err, store.ErrAbandoned) {
			t.Errorf("the write has ended with %v", err)
		}
	})
}
