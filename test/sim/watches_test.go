package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/seeds"
)

// broken is what EXEC replies if a watched key has changed.
const broken = "*-1\r\n"

// TestWatchBehindWrite: a transaction that comes while a watched key is being written doesn't go into the same entry, where nobody
// could know yet that the key has changed.
func TestWatchBehindWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key, leader := keyLedBy(t, c, 0), c.nodeAt(0)
		g, w := leader.Groups()[1], &fsm.Watch{}
		if err := g.Watch(w, 0, [][]byte{[]byte(key)}); err != nil {
			t.Fatal(err)
		}
		defer g.Unwatch(w)
		c.members[0].held.Store(int64(100 * time.Millisecond))
		answers := make(chan error, 2)
		for _, write := range []string{"{" + key + "}", key} { // the second one waits for the first one's entry
			go func() { // ends with the answer
				_, _, err := do(leader, "SET", write, "new")
				answers <- err
			}()
			time.Sleep(10 * time.Millisecond)
		}
		reply, err := setWatched(g, w, key, "from old")
		if err != nil || reply != broken {
			t.Errorf("EXEC behind a write of the watched key: %q, %v", reply, err)
		}
		for range 2 {
			if err := <-answers; err != nil {
				t.Error(err)
			}
		}
	})
}

// TestWatchOverLeaders: a transaction doesn't run if a watched key was written under another leader, though the first one leads again.
func TestWatchOverLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key := keyLedBy(t, c, 0)
		g, w := c.nodeAt(0).Groups()[1], &fsm.Watch{}
		if err := g.Watch(w, 0, [][]byte{[]byte(key)}); err != nil {
			t.Fatal(err)
		}
		defer g.Unwatch(w)
		c.net.Isolate("n0")
		c.writtenByOthers(key)
		c.wait("node 0 has noticed", time.Minute, func() bool { return g.Serving() == 0 })
		c.net.Rejoin("n0")
		c.wait("node 0, which is to lead, leads again", time.Minute, func() bool { return g.Serving() != 0 })
		if reply, err := setWatched(g, w, key, "from old"); err != nil || reply != broken {
			t.Errorf("EXEC after a write under another leader: %q, %v", reply, err)
		}
	})
}

// TestRelayedWatch: in plain mode the leader holds the watches of other nodes' clients. When the client's own node has become the
// leader it doesn't know what has happened to the keys, and runs no transaction that rests on them.
func TestRelayedWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		leader := c.ledBy()
		client := c.nodeAt((leader + 1) % 3)
		if reply, _, err := do(client, "SET", "key", "old"); reply != written || err != nil {
			t.Fatalf("%q, %v", reply, err)
		}
		w := &fsm.Watch{}
		if err := client.Forwarder.Group().Watch(w, 0, [][]byte{[]byte("key")}); err != nil {
			t.Fatal(err)
		}
		defer client.Forwarder.Group().Unwatch(w)
		if reply, _, err := do(client, "SET", "key", "new"); reply != written || err != nil {
			t.Fatalf("%q, %v", reply, err)
		}
		self := client.Map().Nodes[client.ID()]
		if err := c.nodeAt(leader).Groups()[1].Transfer(t.Context(), self.ID, self.PeerAddr()); err != nil {
			t.Fatal(err)
		}
		c.wait("the client's node leads", time.Minute, func() bool { return client.Groups()[1].Serving() != 0 })
		if reply, err := setWatched(client.Forwarder.Group(), w, "key", "from old"); err != nil || reply != broken {
			t.Errorf("EXEC at the node that leads now: %q, %v", reply, err)
		}
	})
}

// A primary releases the watches of a node that it has lost, whose transactions may still be queued.
func TestWatchReleasedWhileQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seeds.New(t), nil)
		defer c.close()
		c.settledLeaders()
		key, leader := keyLedBy(t, c, 0), c.nodeAt(0)
		g, w := leader.Groups()[1], &fsm.Watch{}
		if err := g.Watch(w, 0, [][]byte{[]byte(key)}); err != nil {
			t.Fatal(err)
		}
		c.members[0].held.Store(int64(100 * time.Millisecond))
		var clients sync.WaitGroup
		defer clients.Wait()
		clients.Go(func() {
			if _, _, err := do(leader, "SET", key, "new"); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(10 * time.Millisecond)
		clients.Go(func() {
			if reply, err := setWatched(g, w, key, "from old"); err != nil || reply != broken {
				t.Errorf("EXEC replies %q, %v, want null", reply, err)
			}
		})
		time.Sleep(10 * time.Millisecond)
		g.Unwatch(w)
	})
}
