package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// In each of these tests a leader is lost when the others have an entry of which it hasn't answered the client yet. They commit it. So
// the client must get its reply or hear that the outcome isn't known, and nobody may try again for it.

// unheard has node 0 hear nothing more from the others, which still hear it.
func (c *cluster) unheard() {
	c.net.Cut("n1", "n0")
	c.net.Cut("n2", "n0")
}

// TestWriteOfUnknownOutcome: the client of a leader that is lost gets no reply that its write wasn't executed.
func TestWriteOfUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		c.unheard()
		_, _, err := do(c.nodeAt(0), "SET", key, "new")
		reply := ""
		c.wait("another leader answers", time.Minute, func() bool { reply = c.anywhere("GET", key); return reply != "" })
		if reply != "$3\r\nnew\r\n" {
			t.Fatalf("the others haven't got the entry: %q", reply)
		}
		if !errors.Is(err, store.ErrUncertain) {
			t.Errorf("the write was executed, and its client got: %v", err)
		}
	})
}

// newPlain starts three nodes in plain mode.
func newPlain(t *testing.T) *cluster { return newPlainAt(t, rules.Newest) }

// newPlainAt is newPlain with a feature level.
func newPlainAt(t *testing.T, level rules.Level) *cluster {
	c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) {
		o.Plain, o.InitialGroups, o.MaxLevel = true, 1, func() rules.Level { return level }
	})
	c.wait("all slots served", time.Minute, c.served)
	c.wait("three nodes vote", time.Minute, func() bool { return c.nodeAt(0).Placement.Voters() == 3 })
	return c
}

// later returns the reply or the error of a client's command that runs in the background.
func (c *cluster) later(at int, command string) <-chan string {
	replied := make(chan string, 1)
	go func() { // ends with the answer
		u := &fsm.Unit{Ops: []fsm.Op{operation(command)}, Reply: &resp.Writer{Proto: 2}, Client: 1}
		if err := c.nodeAt(at).Forwarder.Sessions().Do(u); err != nil {
			u.Reply.Buf = []byte(err.Error())
		}
		replied <- string(u.Reply.Buf)
	}()
	return replied
}

// TestForwardedOnce: a node in plain mode that has another one run a write, which ends meanwhile, doesn't have the next leader run it,
// too. It finds the reply in its log if the feature level allows that.
func TestForwardedOnce(t *testing.T) {
	for level, want := range map[rules.Level]string{rules.Tickets - 1: store.ErrUncertain.Error(), rules.Newest: ":1\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			c := newPlainAt(t, level)
			defer c.close()
			leader := c.ledBy()
			c.members[leader].held.Store(int64(time.Second)) // it answers only when its own disk has the entry
			replied := c.later((leader+1)%3, "INCR counter")
			time.Sleep(100 * time.Millisecond)
			gone := c.crashing(leader)
			got := <-replied
			<-gone
			reply := ""
			c.wait("another leader answers", time.Minute, func() bool { reply = c.anywhere("GET", "counter"); return reply != "" })
			if reply != "$1\r\n1\r\n" || got != want {
				t.Errorf("level %d: the counter was raised once, its client got %q, and it is %q", level, got, reply)
			}
		})
	}
}

// TestForwardedPopOnce ends a primary after its followers have stored the entry that serves a blocked pop,
// and before it has reported the result. The consumer's node must find the element in its log.
func TestForwardedPopOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		primary, follower := c.ledBy(), (c.ledBy()+1)%3
		w := c.awaitJob(t, follower)
		c.members[primary].held.Store(int64(time.Second)) // It reports only when its own disk has the entry.
		pushed := c.later(follower, "RPUSH jobs job")
		time.Sleep(100 * time.Millisecond)
		if w.Ended() {
			t.Fatal("the primary has reported the result too early")
		}
		c.crash(primary)
		<-pushed
		c.wait("the wait ends", time.Minute, w.Ended)
		if end, reply, err := w.Result(); end != fsm.Served || string(reply) != "*2\r\n$4\r\njobs\r\n$3\r\njob\r\n" {
			t.Errorf("the wait has ended with %d, %q, %v", end, reply, err)
		}
	})
}

// TestPopOutlastsMerge serves a blocked pop while its node is cut off, and then empties its shard. That
// shard must stay until the node has found the element in its log, but not for a node that never returns.
func TestPopOutlastsMerge(t *testing.T) {
	for _, returns := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newPlain(t)
			defer c.close()
			if _, err := c.nodeAt(0).Slots.SetShards(t.Context(), 2, 0); err != nil {
				t.Fatal(err)
			}
			c.divided(2)
			c.settled()
			m := c.nodeAt(0).Map()
			shard := m.Groups[m.Slots[hashslot.Of([]byte("jobs"))]]
			if shard.ID == slots.FirstGroup {
				t.Fatal("the list is in the shard that stays")
			}
			away := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool {
				return c.nodeAt(i).ID() != shard.Leader && c.nodeAt(i).ID() != m.Groups[slots.FirstGroup].Leader
			})
			w, other := c.awaitJob(t, away), (away+1)%3
			c.net.Isolate(c.members[away].name)
			if got := <-c.later(other, "RPUSH jobs job"); got != ":1\r\n" {
				t.Fatalf("RPUSH got %q", got)
			}
			c.wait("the merge begins", time.Minute, func() bool {
				_, err := c.nodeAt(other).Slots.SetShards(t.Context(), 1, 0)
				return err == nil
			})
			if !returns {
				c.wait("the shard is removed", 3*time.Minute, func() bool { return !c.nodeAt(other).Map().Sharded() })
				return
			}
			time.Sleep(30 * time.Second)
			c.net.Rejoin(c.members[away].name)
			c.wait("the wait ends", time.Minute, w.Ended)
			if end, reply, err := w.Result(); end != fsm.Served || string(reply) != "*2\r\n$4\r\njobs\r\n$3\r\njob\r\n" {
				t.Errorf("the wait has ended with %d, %q, %v", end, reply, err)
			}
			c.wait("the shard is removed", 20*time.Second, func() bool { return !c.nodeAt(other).Map().Sharded() })
		})
	}
}

// awaitJob blocks a client of a node in BLPOP on the list jobs.
func (c *cluster) awaitJob(t *testing.T, at int) *fsm.Waiter {
	t.Helper()
	u := &fsm.Unit{Ops: []fsm.Op{operation("BLPOP jobs 0")}, Reply: &resp.Writer{Proto: 2}, Client: 1, Waiter: &fsm.Waiter{Wake: func() {}}}
	if err := c.nodeAt(at).Forwarder.Sessions().Do(u); err != nil || !u.Waiter.Blocked() {
		t.Fatalf("BLPOP does not wait: %q, %v", u.Reply.Buf, err)
	}
	return u.Waiter
}

// TestExactAfterNetworkFaults breaks links at each point of a write's path. The write must take effect
// once, and its client must get the reply, also if its own node is the primary and is deposed.
func TestExactAfterNetworkFaults(t *testing.T) {
	const outage = 3 * time.Second // Longer than an election, and shorter than a client's patience.
	for name, fault := range map[string]func(c *cluster, primary, follower string) (undo func()){
		"a connection is reset": func(c *cluster, primary, follower string) func() {
			c.net.Reset(primary, follower)
			return nil
		},
		"the primary is cut off": func(c *cluster, primary, _ string) func() {
			c.net.Isolate(primary)
			return func() { c.net.Rejoin(primary) }
		},
		"the primary hears nothing": func(c *cluster, primary, _ string) func() {
			for _, m := range c.members {
				if m.name != primary {
					c.net.Cut(m.name, primary)
				}
			}
			return func() { c.net.Rejoin(primary) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newPlain(t)
				defer c.close()
				c.timed()
				for n := 1; n <= 8; n++ {
					c.wait("all nodes are ready", time.Minute, func() bool { return c.served() && c.complete() })
					primary, follower := c.ledBy(), (c.ledBy()+1)%3
					replies := []<-chan string{c.later(primary, "INCR local"), c.later(follower, "INCR forwarded")}
					time.Sleep(time.Duration(n) * (2*syncTime + 6*hopTime) / 9)
					if undo := fault(c, c.members[primary].name, c.members[follower].name); undo != nil {
						time.Sleep(outage)
						undo()
					}
					for i, reply := range replies {
						if got := <-reply; got != fmt.Sprintf(":%d\r\n", n) {
							t.Fatalf("write %d of client %d got %q", n, i, got)
						}
					}
				}
			})
		})
	}
}

// TestOutcomeAwaitsSlowSuccessor lets the next primary take longer to begin serving than a command waits
// for an election, as it does if it must apply a long script.
func TestOutcomeAwaitsSlowSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		leader := c.ledBy()
		c.members[leader].held.Store(int64(time.Second))
		replied := c.later((leader+1)%3, "INCR counter")
		time.Sleep(100 * time.Millisecond)
		for _, i := range []int{(leader + 1) % 3, (leader + 2) % 3} {
			c.members[i].stalled.Store(1)
			defer time.AfterFunc(8*time.Second, func() { c.members[i].stalled.Store(0) }).Stop()
		}
		gone := c.crashing(leader)
		if got := <-replied; got != ":1\r\n" {
			t.Errorf("the reply is %q", got)
		}
		<-gone
		for _, m := range c.members {
			m.stalled.Store(0)
		}
	})
}

// TestRecoveryEndsAtStuckReplica loses the answer to a blocking pop at a node whose replica does not
// advance. The pop waits for its outcome, but must end when its client leaves or its node stops.
func TestRecoveryEndsAtStuckReplica(t *testing.T) {
	for _, stops := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newPlain(t)
			defer c.close()
			primary, follower := c.ledBy(), (c.ledBy()+1)%3
			<-c.later(primary, "RPUSH jobs job")
			c.members[follower].stalled.Store(1)
			defer c.members[follower].stalled.Store(0)
			c.members[primary].held.Store(int64(200 * time.Millisecond))
			patience, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			u := &fsm.Unit{Ops: []fsm.Op{operation("BLPOP jobs 0")}, Reply: &resp.Writer{Proto: 2}, Client: 1,
				Waiter: &fsm.Waiter{Wake: func() {}}, Abandoned: func() bool { return !stops && patience.Err() != nil }}
			forwarder, ended := c.nodeAt(follower).Forwarder, make(chan error, 1)
			if stops {
				defer forwarder.LimitRetries(patience)()
			}
			go func() { ended <- forwarder.Sessions().Do(u) }()
			time.Sleep(100 * time.Millisecond)
			c.net.Reset(c.members[primary].name, c.members[follower].name)
			select {
			case err := <-ended:
				if err != store.ErrUncertain || patience.Err() == nil {
					t.Errorf("stops=%v: the pop ends too early, or wrongly: %v", stops, err)
				}
			case <-time.After(40 * time.Second):
				t.Errorf("stops=%v: the pop still waits", stops)
			}
		})
	}
}

// TestCloseWithLostWait closes a node whose replica is too slow to show whether a blocked pop was served.
func TestCloseWithLostWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		primary, follower := c.ledBy(), (c.ledBy()+1)%3
		w := c.awaitJob(t, follower)
		c.members[follower].stalled.Store(1)
		defer c.members[follower].stalled.Store(0)
		c.net.Isolate(c.members[follower].name)
		<-c.later(primary, "SET k v")
		time.Sleep(time.Minute) // The primary stops trying to report the end of the wait.
		c.net.Rejoin(c.members[follower].name)
		if time.Sleep(10 * time.Second); w.Ended() {
			t.Fatal("the wait has ended before its outcome is known")
		}
		gone := c.crashing(follower)
		time.Sleep(time.Second)
		if !w.Ended() {
			t.Error("the node is closing, but still waits for the outcome")
		}
		c.members[follower].stalled.Store(0)
		<-gone
	})
}

// TestWaitRenewedAfterSnapshot lets the node of a blocked pop catch up by a snapshot. Its log can then no
// longer show whether the pop was served, so its session must send the pop again while the primary lives.
func TestWaitRenewedAfterSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) { o.Plain, o.InitialGroups, o.Group = true, 1, smallSnapshots })
		defer c.close()
		c.wait("all nodes are ready", time.Minute, func() bool { return c.served() && c.complete() })
		primary, follower := c.ledBy(), (c.ledBy()+1)%3
		w := c.awaitJob(t, follower)
		c.members[follower].stalled.Store(1)
		time.Sleep(time.Minute) // The primary keeps its log for a replica that has advanced more recently.
		for range 600 {         // Far more than the 16 MiB that the log keeps after a snapshot.
			<-c.later(primary, "SET k "+strings.Repeat("x", 64<<10))
			time.Sleep(15 * time.Millisecond)
		}
		if c.members[follower].stalled.Store(0); w.Ended() {
			t.Fatal("the wait has ended before the snapshot")
		}
		c.wait("the wait ends", 10*time.Second, w.Ended)
		if end, _, err := w.Result(); end != fsm.Deposed {
			t.Errorf("the wait has ended with %d, %v", end, err)
		}
	})
}

// TestPopOfUnknownOutcome: a client that waits in BLPOP, and for which an element may have been taken, isn't asked to wait elsewhere.
func TestPopOfUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key, leader := keyLedBy(t, c, 0), c.nodeAt(0)
		if _, _, err := do(leader, "DEL", key); err != nil {
			t.Fatal(err)
		}
		w, woken := blocked(t, leader, "BLPOP", key, "0")
		// What a push brings is popped in the same entry, and what RENAME brings in the next.
		if reply, _, err := do(leader, "RPUSH", "{"+key+"}", "a"); err != nil || reply != ":1\r\n" {
			t.Fatalf("%q, %v", reply, err)
		}
		c.timed()
		if reply, _, err := do(leader, "RENAME", "{"+key+"}", key); err != nil || reply != "+OK\r\n" {
			t.Fatalf("%q, %v", reply, err)
		}
		// On this virtual clock, the pop is sent within a round trip, which a new commit index may take
		// first. No follower can acknowledge it before a round trip and a sync have passed.
		time.Sleep(syncTime)
		c.unheard()
		c.wait("the client gets an error", time.Minute, woken.Load)
		left := ""
		c.wait("another leader answers", time.Minute, func() bool { left = c.anywhere("LLEN", key); return left != "" })
		if left != ":0\r\n" {
			t.Fatalf("the others haven't got the entry: %q", left)
		}
		if end, _, err := w.Result(); end != fsm.Failed || !errors.Is(err, store.ErrUncertain) {
			t.Errorf("the element is gone, and the wait ended with %d, %v", end, err)
		}
	})
}

// TestSettingsOfUnknownOutcome: the same holds for settings, which the control group's leader enters.
func TestSettingsOfUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		inForce := c.followAll()
		c.wait("all slots served", time.Minute, c.served)
		leader := -1
		c.wait("settings are shared", time.Minute, func() bool {
			for i := range c.members {
				if !c.nodeAt(i).Settings.SharesSettings() {
					return false
				}
				if c.nodeAt(i).Control().Leading() {
					leader = i
				}
			}
			return leader >= 0
		})
		for i, m := range c.members {
			if i != leader {
				c.net.Cut(m.name, c.members[leader].name)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		err := c.nodeAt(leader).Settings.SetSettings(ctx, slots.Settings{Revision: 1, Values: map[string][]byte{"a": []byte("new")}})
		c.wait("the others have the change", time.Minute, func() bool { return inForce((leader+1)%3, "a") == "new" })
		if !errors.Is(err, node.ErrSettingsUncertain) {
			t.Errorf("the change was made, and who has asked for it got: %v", err)
		}
	})
}

// TestWaitEndsWithNode: in plain mode the leader lets clients of other nodes wait. With the node its clients are gone, and an element
// that comes later stays for others.
func TestWaitEndsWithNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		leader := c.ledBy()
		gone := (leader + 1) % 3
		w := &fsm.Waiter{Wake: func() {}}
		unit := &fsm.Unit{Reply: &resp.Writer{Proto: 2}, Waiter: w, Ops: []fsm.Op{{Cmd: byName["BLPOP"], Slot: -1,
			Args: [][]byte{[]byte("BLPOP"), []byte("list"), []byte("0")}}}}
		if err := c.nodeAt(gone).Forwarder.Group().Do(unit); err != nil || len(unit.Reply.Buf) > 0 {
			t.Fatalf("BLPOP: %q, %v", unit.Reply.Buf, err)
		}
		id := c.nodeAt(gone).ID()
		c.crash(gone)
		c.wait("the node is known to have failed", time.Minute, func() bool { return c.nodeAt(leader).Map().Nodes[id].Failed })
		for _, ask := range [][]string{{"RPUSH", "list", "a"}, {"LLEN", "list"}} {
			if reply, _, err := do(c.nodeAt(leader), ask...); reply != ":1\r\n" || err != nil {
				t.Errorf("%s: %q, %v", ask[0], reply, err)
			}
		}
	})
}
