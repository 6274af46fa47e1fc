package sim

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// TestAloneAcknowledgesNothing: a leader whose followers are gone, and that hasn't noticed, acknowledges no write.
func TestAloneAcknowledgesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), slow(0))
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		one, other := c.crashing(1), c.crashing(2)
		if reply, _, err := do(c.nodeAt(0), "SET", key, "new"); err == nil && reply == "+OK\r\n" {
			t.Error("a write that one of three nodes has was acknowledged")
		}
		<-one
		<-other
	})
}

// TestExpiredForAll: a key that one leader has shown as expired isn't there under the next, whose clock is behind.
func TestExpiredForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(i int, o *node.Options) {
			if i > 0 {
				o.Group = func(g *store.GroupOptions) {
					g.Wall = func() int64 { return time.Now().Add(-time.Hour).UnixMilli() }
				}
			}
		})
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		c.nodeAt(0).Groups()[1].SetActiveExpire(false)
		if reply, _, err := do(c.nodeAt(0), "SET", key, "v", "PX", "50"); reply != "+OK\r\n" || err != nil {
			t.Fatalf("%q, %v", reply, err)
		}
		time.Sleep(100 * time.Millisecond)
		if reply, _, err := do(c.nodeAt(0), "GET", key); reply != "$-1\r\n" || err != nil {
			t.Fatalf("after its time: %q, %v", reply, err)
		}
		c.crash(0)
		reply := ""
		c.wait("another leader answers", time.Minute, func() bool { reply = c.anywhere("GET", key); return reply != "" })
		if reply != "$-1\r\n" {
			t.Errorf("under the next leader it is back: %q", reply)
		}
	})
}

// TestExpiredAtFollowers: whether a key has expired is said by the leader's clock, also where a node whose clock is behind answers.
func TestExpiredAtFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leader atomic.Int32 // from 1; 0: all clocks are right
		c := newCluster(t, 3, seeds.New(t), func(i int, o *node.Options) {
			o.Plain, o.InitialGroups = true, 1
			o.Group = func(g *store.GroupOptions) {
				g.Wall = func() int64 {
					if l := leader.Load(); l != 0 && l != int32(i+1) {
						return time.Now().Add(-time.Hour).UnixMilli()
					}
					return time.Now().UnixMilli()
				}
			}
		})
		defer c.close()
		c.wait("a node leads", time.Minute, func() bool {
			for i := range c.members {
				if g := c.nodeAt(i).Groups()[1]; g != nil && g.Serving() != 0 {
					leader.Store(int32(i + 1))
				}
			}
			return leader.Load() != 0
		})
		first := int(leader.Load()) - 1
		c.nodeAt(first).Groups()[1].SetActiveExpire(false)
		read := func(i int) (reply string) {
			c.wait("an answer", time.Minute, func() (ok bool) { // a node may have to hear of the leader first
				got, _, err := do(c.nodeAt(i), "GET", "k")
				reply = got
				return err == nil
			})
			return reply
		}
		read((first + 1) % 3)
		if reply, _, err := do(c.nodeAt(first), "SET", "k", "v", "PX", "50"); reply != written || err != nil {
			t.Fatalf("%q, %v", reply, err)
		}
		if reply := read((first + 1) % 3); reply != "$1\r\nv\r\n" {
			t.Errorf("before its time: %q", reply)
		}
		time.Sleep(100 * time.Millisecond)
		for i := range 3 {
			if reply := read((first + 1 + i) % 3); reply != "$-1\r\n" {
				t.Errorf("after its time, node %d: %q", (first+1+i)%3, reply)
			}
		}
	})
}

// TestExpiredAtReplicas: a replica of a cluster doesn't show a key that has expired by the leader's clock, though the group's time
// stands still. It sends the client to the leader, which has that time stored.
func TestExpiredAtReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		for _, g := range c.nodeAt(0).Groups() {
			g.SetActiveExpire(false)
		}
		if reply, _, err := do(c.nodeAt(0), "SET", key, "v", "PX", "50"); reply != written || err != nil {
			t.Fatalf("%q, %v", reply, err)
		}
		if reply, _, err := doHere(c.nodeAt(1), "GET", key); parse(reply) != "v" || err != nil {
			t.Errorf("before its time: %q, %v", reply, err)
		}
		time.Sleep(100 * time.Millisecond)
		if reply, _, err := doHere(c.nodeAt(1), "GET", key); !errors.Is(err, store.ErrNotLeader) || reply != "" {
			t.Errorf("after its time: %q, %v", reply, err)
		}
		for i := range c.members {
			if reply, _, err := doHere(c.nodeAt(i), "GET", key); reply != "$-1\r\n" || err != nil {
				t.Errorf("after the leader has said so, node %d: %q, %v", i, reply, err)
			}
		}
	})
}

// TestReplicaReadsWhatIsNew: a replica that hasn't heard yet that a write is committed waits for that before it answers a read.
func TestReplicaReadsWhatIsNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		for _, value := range []string{"1", "2", "3"} {
			if reply, _, err := do(c.nodeAt(0), "SET", key, value); reply != written || err != nil {
				t.Fatalf("%q, %v", reply, err)
			}
			for i := range c.members {
				if reply, redirected, err := doHere(c.nodeAt(i), "GET", key); parse(reply) != value || redirected || err != nil {
					t.Errorf("node %d reads %q, %v, want %s", i, reply, err, value)
				}
			}
		}
	})
}

// TestOneEntryInFlight: what comes while an entry is in flight is in the next one, which is proposed when the first was applied.
func TestOneEntryInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), func(_ int, o *node.Options) {
			o.CompareEvery = func() time.Duration { return 0 } // A comparison would add an entry.
		})
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		g := c.nodeAt(0).Router.GroupOf([]byte(key))
		time.Sleep(time.Second) // all have applied everything
		before := g.Status().LastIndex
		const held = time.Second
		c.members[0].held.Store(int64(held))
		defer c.members[0].held.Store(0)
		answers := make(chan string, 3)
		for range cap(answers) {
			go func() { // ends with the answer
				reply, _, err := do(c.nodeAt(0), "SET", key, "new")
				answers <- fmt.Sprintf("%q, %v", reply, err)
			}()
			time.Sleep(held / 10)
		}
		if last := g.Status().LastIndex; last != before+1 {
			t.Errorf("%d entries are in flight", last-before)
		}
		for range cap(answers) {
			if got, want := <-answers, fmt.Sprintf("%q, %v", written, nil); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		}
		// An entry that waits for the disk behind the first one does not appear in the count above.
		if last := g.Status().LastIndex; last != before+2 {
			t.Errorf("three writes took %d entries, want 2", last-before)
		}
	})
}

// TestHandedOverUnseen: nobody sees an element that is on its way to a client that waits, however long the disk takes.
func TestHandedOverUnseen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key, leader := keyLedBy(t, c, 0), c.nodeAt(0)
		if _, _, err := do(leader, "DEL", key); err != nil {
			t.Fatal(err)
		}
		if _, _, err := do(leader, "RPUSH", "{"+key+"}", "a"); err != nil {
			t.Fatal(err)
		}
		_, woken := blocked(t, leader, "BLPOP", key, "0")
		c.timed()
		renamed := make(chan error, 1)
		go func() { // ends with the answer. What a push brings is popped in the same entry
			_, _, err := do(leader, "RENAME", "{"+key+"}", key)
			renamed <- err
		}()
		for end := time.Now().Add(200 * time.Millisecond); time.Now().Before(end); time.Sleep(time.Millisecond) {
			if reply, redirected, err := do(leader, "LLEN", key); err == nil && !redirected && reply != ":0\r\n" {
				t.Fatalf("a reader sees it: %q", reply)
			}
		}
		if err := <-renamed; err != nil || !woken.Load() {
			t.Errorf("RENAME: %v; the waiter has it: %t", err, woken.Load())
		}
	})
}
