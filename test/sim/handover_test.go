package sim

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
)

// What a change of leader costs is counted in syncs of the disk and in messages between nodes, which take these times here.
// The processors take none, so whatever else there is was spent waiting for a clock. SIM_LOG=debug shows each step with its
// time.
const (
	syncTime = 5 * time.Millisecond
	hopTime  = time.Millisecond
)

// timed gives every write of a node's log, term and vote, and every message, its time.
func (c *cluster) timed() {
	for _, a := range c.members {
		a.held.Store(int64(syncTime))
		for _, b := range c.members {
			if a != b {
				c.net.SetDelay(a.name, b.name, hopTime, 0)
			}
		}
	}
}

// ledBy returns the node that serves group 1, -1 if none does.
func (c *cluster) ledBy() int {
	for i := range c.members {
		if n := c.nodeAt(i); n != nil && n.Groups()[1] != nil && n.Groups()[1].Serving() != 0 {
			return i
		}
	}
	return -1
}

// writer writes a key all the time and goes where it is sent, as clients do.
type writer struct {
	c    *cluster
	at   int
	key  string
	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	last    time.Time // of the last answer
	longest time.Duration
	errs    []string
}

func (c *cluster) keepWriting(at int, key string) *writer {
	w := &writer{c: c, at: at, key: key, stop: make(chan struct{}), last: time.Now()}
	w.wg.Go(w.run) // ends with stop; end waits
	return w
}

func (w *writer) run() {
	for {
		select {
		case <-w.stop:
			return
		default:
		}
		n := w.c.nodeAt(w.at)
		if n == nil { // nobody listens there
			w.at = (w.at + 1) % len(w.c.members)
			time.Sleep(hopTime)
			continue
		}
		reply, redirected, err := w.ask(n)
		switch {
		case err == nil && !redirected && reply == "+OK\r\n":
			w.mu.Lock()
			w.longest, w.last = max(w.longest, time.Since(w.last)), time.Now()
			w.mu.Unlock()
		case redirected && strings.HasPrefix(reply, "MOVED "):
			for i, m := range w.c.members {
				if strings.HasPrefix(strings.Fields(reply)[2], m.name+":") {
					w.at = i
				}
			}
		case n == w.c.nodeAt(w.at) && (err == nil || !redirected):
			w.mu.Lock()
			w.errs = append(w.errs, fmt.Sprint(reply, err))
			w.mu.Unlock()
			time.Sleep(hopTime)
		}
	}
}

// ask is one write. If the node crashes the connection breaks at once, whatever its remains still do.
func (w *writer) ask(n *node.Node) (reply string, redirected bool, err error) {
	done := make(chan struct{})
	go func() { // ends with the answer, at the latest when the node is closed
		defer close(done)
		reply, redirected, err = do(n, "SET", w.key, "v")
		if err != nil && w.c.nodeAt(w.at) == n && n.Forwarder.Group() == nil { // the server asks where to go then
			reply, redirected, err = n.Router.Redirect(int(hashslot.Of([]byte(w.key)))), true, nil
		}
	}()
	for {
		select {
		case <-done:
			return reply, redirected, err
		case <-time.After(hopTime / 4):
			if w.c.nodeAt(w.at) != n {
				return "", false, errCrashed
			}
		}
	}
}

// around returns for how long there was no answer around what change does, and the errors.
func (w *writer) around(change func()) (gap time.Duration, errs []string) {
	time.Sleep(300 * time.Millisecond)
	w.mu.Lock()
	w.longest = 0
	w.mu.Unlock()
	change()
	time.Sleep(3 * time.Second)
	close(w.stop)
	w.wg.Wait()
	return w.longest, w.errs
}

// changes runs a test of changes of the leader, in both modes, with a client at each node.
func changes(t *testing.T, one func(t *testing.T, c *cluster, leader int, w *writer)) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprint("plain=", plain), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1, func(_ int, o *node.Options) {
					o.CompareEvery = nil // its entries would be counted
					if plain {
						o.Plain, o.InitialGroups = true, 1
					}
				})
				defer c.close()
				c.wait("all slots served", time.Minute, c.served)
				time.Sleep(10 * time.Second) // leadership has come to where it stays
				c.timed()
				for i := range c.members {
					time.Sleep(5 * time.Second)
					leader, key := c.ledBy(), "key"
					if !plain {
						key = keyLedBy(t, c, leader)
					}
					one(t, c, leader, c.keepWriting((leader+i)%len(c.members), key))
				}
			})
		})
	}
}

// TestPlannedGap counts what a planned change of the leader costs clients, who see no error.
func TestPlannedGap(t *testing.T) {
	changes(t, func(t *testing.T, c *cluster, leader int, w *writer) {
		gap, errs := w.around(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			c.nodeAt(leader).Leadership.HandOver(ctx)
		})
		c.nodeAt(leader).Leadership.Stay()
		t.Log("without an answer for", gap)
		if len(errs) > 0 {
			t.Errorf("errors: %q", errs)
		}
		if most := 10*syncTime + 10*hopTime; gap > most {
			flaky.Errorf(t, "no answer for %v, more than %v", gap, most)
		}
	})
}

// TestKilledGap counts what the end of a leader's process costs, and how soon all others know the next leader. The one
// write that was under way may have an unknown outcome.
func TestKilledGap(t *testing.T) {
	changes(t, func(t *testing.T, c *cluster, leader int, w *writer) {
		var known time.Duration
		gap, errs := w.around(func() {
			killed := time.Now()
			c.crashing(leader)
			c.wait("all nodes know the next leader", time.Second, func() bool {
				next := c.ledBy()
				for i := range c.members {
					if n := c.nodeAt(i); n != nil && next >= 0 {
						if id, _ := n.Groups()[1].Leader(); id != c.nodeAt(next).ID() {
							return false
						}
					}
				}
				return next >= 0
			})
			known = time.Since(killed)
		})
		c.start(leader)
		t.Log("without an answer for", gap, "- all knew the next leader after", known)
		if len(errs) > 1 {
			t.Errorf("errors: %q", errs)
		}
		if most := 100 * time.Millisecond; gap > most || known > most {
			flaky.Errorf(t, "no answer for %v, the next leader known after %v: more than %v", gap, known, most)
		}
	})
}

// TestHiccup has all connections of a leader break, and one follower take its process for ended: a leader that a majority
// can reach stays.
func TestHiccup(t *testing.T) {
	changes(t, func(t *testing.T, c *cluster, leader int, w *writer) {
		group := func(i int) *store.Group { return c.nodeAt(i).Groups()[1] }
		term := group(leader).Serving()
		_, errs := w.around(func() {
			for i, m := range c.members {
				if i != leader {
					c.net.Reset(c.members[leader].name, m.name)
				}
			}
			time.Sleep(time.Second)
			group((leader+1)%3).Succeed(t.Context(), c.nodeAt(leader).ID())
		})
		if now := group(leader).Serving(); now != term {
			t.Errorf("the leader of term %d serves in term %d", term, now)
		}
		if len(errs) > 1 { // of the write that was under way when the connections broke
			t.Errorf("errors: %q", errs)
		}
	})
}
