package node

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
)

// calm keeps a busy machine from changing the leaders.
func calm(_ int, o *Options) { o.Timeout = time.Second }

// comparedOften has the replicas of a cluster compared all the time.
func comparedOften(i int, o *Options) {
	calm(i, o)
	o.CompareEvery = func() time.Duration { return 20 * time.Millisecond }
}

// valueAt returns a key's value at one node, whatever that is.
func valueAt(n *Node, key string) (value string) {
	g := n.Router.GroupOf([]byte(key))
	if g == nil {
		return ""
	}
	g.View(func(m *fsm.Machine) {
		if e := m.Keyspace().DB(0).Find(hashslot.Of([]byte(key)), []byte(key)); e != nil {
			var buf [32]byte
			value = string(e.Str(buf[:]))
		}
	})
	return value
}

// TestDifferentReplica: a bit flips in the memory of one replica, a follower's or the leader's. The comparison finds it, the replica
// gets its data from the others, and keeps its vote.
func TestDifferentReplica(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, comparedOften)
		c.wait("all slots served", c.serves)
		key, value := "damaged", strings.Repeat("value", 20)
		if _, err := c.do("SET", key, value); err != nil {
			t.Fatal(err)
		}
		c.wait("all have the key", func() bool {
			return valueAt(c.nodes[0], key) == value && valueAt(c.nodes[1], key) == value && valueAt(c.nodes[2], key) == value
		})
		leader := 0
		for i, n := range c.nodes {
			if n.Router.GroupOf([]byte(key)).Serving() != 0 {
				leader = i
			}
		}
		for _, at := range []int{(leader + 1) % 3, leader} {
			n := c.nodes[at]
			before := n.Repair.Compared().Renewed
			if !n.Router.GroupOf([]byte(key)).Comparison.Damage(0, []byte(key)) {
				t.Fatal("the key is gone")
			}
			c.wait("the replica is renewed", func() bool { return n.Repair.Compared().Renewed > before })
			c.wait("its value is right again, and it votes", func() bool {
				g := n.Router.GroupOf([]byte(key))
				return g != nil && valueAt(n, key) == value && !g.Recovering()
			})
			c.wait("all slots served", c.serves)
		}
		differed := int64(0)
		for _, n := range c.nodes {
			differed += n.Repair.Compared().Differed
			if n.Repair.Compared().Done == 0 || n.Repair.Compared().Last.IsZero() {
				t.Errorf("%+v", n.Repair.Compared())
			}
		}
		if differed < 2 {
			t.Errorf("%d differences were found", differed)
		}
	})
}

// TestDivergedReplica: a replica whose keys aren't those of the others finds that out by the log, and gets its data from them.
func TestDivergedReplica(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		const key = "diverged"
		set := func(value string) {
			t.Helper()
			if _, err := c.do("SET", key, value); err != nil {
				t.Fatal(err)
			}
		}
		set("1")
		var n *Node
		for _, other := range c.nodes {
			if other.Router.GroupOf([]byte(key)).Serving() == 0 {
				n = other
			}
		}
		c.wait("it has the key", func() bool { return valueAt(n, key) == "1" })
		n.Router.GroupOf([]byte(key)).Comparison.Damage(0, []byte(key)) // takes a number away
		if _, err := c.do("DEL", key); err != nil {                     // which changes nothing there
			t.Fatal(err)
		}
		set("second")
		set("third")
		c.wait("the replica is renewed", func() bool { return n.Repair.Compared().Renewed == 1 })
		c.wait("it has what the others have", func() bool { return valueAt(n, key) == "third" })
		c.wait("all slots served", c.serves)
	})
}

// TestDivergedLeader: the same where the leader is the one whose keys are others. Two of three say so, go on without what it says, and it gets
// its data from them.
func TestDivergedLeader(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		const key = "diverged"
		set := func(value string) {
			t.Helper()
			c.wait("SET "+value, func() bool { _, err := c.do("SET", key, value); return err == nil })
		}
		set("1")
		var leader *Node
		for _, n := range c.nodes {
			c.wait("all have the key", func() bool { return valueAt(n, key) == "1" })
			if n.Router.GroupOf([]byte(key)).Serving() != 0 {
				leader = n
			}
		}
		leader.Router.GroupOf([]byte(key)).Comparison.Damage(0, []byte(key)) // takes a number away
		if _, err := c.do("DEL", key); err != nil {                          // which changes something at the others only
			t.Fatal(err)
		}
		set("second")
		set("third")
		c.wait("the replica is renewed", func() bool { return leader.Repair.Compared().Renewed == 1 })
		set("fourth")
		for _, n := range c.nodes {
			c.wait("all have the same again", func() bool {
				g := n.Router.GroupOf([]byte(key))
				return valueAt(n, key) == "fourth" && !g.Recovering()
			})
		}
		c.wait("all slots served", c.serves)
		for i := range c.nodes { // what they have left out, they leave out again
			c.stop(i)
			c.start(i)
			c.wait("all slots served", c.serves)
		}
		c.wait("the restarted replica has applied its log", func() bool { return valueAt(c.nodes[0], key) == "fourth" })
	})
}
