package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/test/flaky"
)

// within is cluster-node-timeout here. It is above the default, which turns fast failover off.
const within = 15*time.Second + time.Millisecond

func patient(_ int, o *node.Options) { o.ReplaceWithin = func() time.Duration { return within } }

// leads returns the terms of the groups that each node leads, the control group among them.
func (c *cluster) leads() (all map[uint32]string) {
	all = map[uint32]string{}
	for i := range c.members {
		n := c.nodeAt(i)
		if n == nil {
			continue
		}
		for id, g := range n.Groups() {
			if g.Serving() != 0 {
				all[id] = fmt.Sprintf("n%d in term %d", i, g.Serving())
			}
		}
		if r := n.Control(); r != nil && r.Serving() != 0 {
			all[0] = fmt.Sprintf("n%d in term %d", i, r.Serving())
		}
	}
	return all
}

// TestSilence: who is silent for less than cluster-node-timeout goes on leading, and who is for longer has been replaced by then. A
// process that ends, and a whole cluster that starts, wait for nothing of that.
func TestSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, patient)
		defer c.close()
		began := time.Now()
		c.wait("all slots served", time.Minute, c.served)
		c.wait("each node leads a group", time.Minute, func() bool { return len(c.leads()) == 4 })
		time.Sleep(5 * time.Second) // until each leads its own
		before := fmt.Sprint(c.leads())
		t.Logf("served after %v: %s", time.Since(began)-5*time.Second, before)

		for i := range c.members {
			name := fmt.Sprint("n", i)
			c.net.Isolate(name)
			time.Sleep(within / 2)
			c.net.Rejoin(name)
			time.Sleep(5 * time.Second)
			if now := fmt.Sprint(c.leads()); now != before {
				t.Errorf("after %v without %s: %s", within/2, name, now)
			}
		}
		for _, m := range c.members { // nobody hears anybody
			c.net.Isolate(m.name)
		}
		time.Sleep(within / 2)
		for _, m := range c.members {
			c.net.Rejoin(m.name)
		}
		time.Sleep(5 * time.Second)
		if now := fmt.Sprint(c.leads()); now != before {
			t.Errorf("after %v without any network: %s", within/2, now)
		}

		c.net.Isolate("n0")
		cut := time.Now()
		others := func() bool {
			led := map[uint32]bool{}
			for i := range 2 {
				for id, g := range c.nodeAt(i + 1).Groups() {
					led[id] = led[id] || g.Serving() != 0
				}
			}
			return len(led) == 3 && led[1] && led[2] && led[3]
		}
		c.wait("the others lead all groups", time.Minute, others)
		took := time.Since(cut)
		t.Logf("a node that was cut off was replaced after %v", took)
		if took > within || took < within/2 {
			t.Errorf("a node that was cut off was replaced after %v", took)
		}
		c.net.Rejoin("n0")
		c.wait("each node leads a group again", time.Minute, func() bool { return len(c.leads()) == 4 && !others() })

		ended := time.Now()
		gone := c.crashing(0)
		c.wait("the others lead all groups", time.Minute, others)
		t.Logf("a process that has ended was replaced after %v", time.Since(ended))
		if took := time.Since(ended); took > time.Second {
			flaky.Errorf(t, "a process that has ended was replaced after %v", took)
		}
		<-gone
		c.start(0)
		for i := range c.members { // so fast that nobody may see it
			time.Sleep(10 * time.Second)
			began := time.Now()
			c.crash(i)
			c.start(i)
			c.wait("all groups are served again", time.Minute, func() bool { return len(c.leads()) == 4 })
			t.Logf("after a restart at once all is served after %v", time.Since(began))
			if took := time.Since(began); took > 2*time.Second {
				flaky.Errorf(t, "after a restart at once all is served after %v", took)
			}
		}
		for i := range c.members {
			c.crash(i)
		}
		for i := range c.members {
			c.start(i)
		}
		started := time.Now()
		c.wait("all groups are served", time.Minute, func() bool { return len(c.leads()) == 4 })
		t.Logf("a cluster that starts serves after %v", time.Since(started))
		if took := time.Since(started); took > 3*time.Second {
			flaky.Errorf(t, "a cluster that starts serves after %v", took)
		}
	})
}

// TestLeaderStays: what a node has led stays with others when it is back, and comes back to it later.
func TestLeaderStays(t *testing.T) {
	const after = 30 * time.Second
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, func(i int, o *node.Options) {
			patient(i, o)
			o.SpreadAfter = func() time.Duration { return after }
		})
		defer c.close()
		own := func() bool { // each leads the groups that are to be its own
			m := c.nodeAt(1).Map()
			for i := range c.members {
				n := c.nodeAt(i)
				if n == nil {
					return false
				}
				for id, g := range n.Groups() {
					if m.Groups[id].Preferred == n.ID() && g.Serving() == 0 {
						return false
					}
				}
			}
			return c.served()
		}
		began := time.Now()
		c.wait("each node leads its group", 10*time.Second, own)
		t.Logf("at the start each node leads its group after %v", time.Since(began))
		time.Sleep(time.Second)
		c.crash(0)
		time.Sleep(2 * time.Second)
		c.start(0)
		c.wait("the node is back", 10*time.Second, func() bool { return len(c.nodeAt(0).Groups()) == 3 && c.served() })
		before := fmt.Sprint(c.leads())
		back := time.Now()
		time.Sleep(after / 2)
		if now := fmt.Sprint(c.leads()); now != before {
			t.Errorf("leaders have changed: %s, and were %s", now, before)
		}
		c.wait("each node leads its group again", time.Minute, own)
		t.Logf("and again after %v", time.Since(back))
		if took := time.Since(back); took < after-5*time.Second {
			t.Errorf("a node has its group back after %v", took)
		}
	})
}
