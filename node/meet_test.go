package node

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// startLone starts nodes in cluster mode that know nothing of each other.
func startLone(t *testing.T, n int) *cluster {
	return startLoneWith(t, n, func(int, *Options) {})
}

// startLoneWith is startLone with options that adjust has seen.
func startLoneWith(t *testing.T, n int, adjust func(i int, o *Options)) *cluster {
	t.Helper()
	c := startClusterWith(t, n, func(i int, o *Options) {
		o.InitialNodes = nil
		adjust(i, o)
	})
	c.wait("each is a cluster of one", func() bool {
		for _, n := range c.nodes {
			if n.Map().Cluster == "" || !n.Join.Pristine() {
				return false
			}
		}
		return true
	})
	return c
}

// meet has a node meet another one and waits for the end of it.
func meet(n *Node, addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err := membership.MeetAndWaitForTest(ctx, &n.Join, addr)
	n.core.WaitUntil(ctx, func() bool { return n.Join.Met() == nil })
	return errors.Join(err, ctx.Err())
}

// one waits until all nodes are one cluster, in which every slot is served.
func (c *cluster) one() {
	c.t.Helper()
	c.wait("all nodes are one cluster", func() bool {
		first := c.nodes[0].Map()
		for _, n := range c.nodes {
			m := n.Map()
			if m.Cluster != first.Cluster || m.Nodes[n.ID()] == nil || len(m.Nodes) != len(c.nodes) || n.core.CurrentCluster() != m.Cluster {
				return false
			}
		}
		return true
	})
}

// TestMeetAtOnce has nodes meet each other at the same moment, in a ring: each is asked to take in others while it joins some.
func TestMeetAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		for _, size := range []int{2, 3} {
			c := startLone(t, size)
			var all sync.WaitGroup
			for i, n := range c.nodes {
				addr := c.nodes[(i+1)%size].core.Options.Self.PeerAddr()
				all.Go(func() {
					if err := meet(n, addr); err != nil {
						t.Errorf("%d nodes: %v", size, err)
					}
				})
			}
			all.Wait()
			c.one()
		}
	})
}

// TestMeetTargetChangesCluster checks that a node whose join request had an uncertain outcome
// follows its target into another cluster, without waiting for the old cluster.
func TestMeetTargetChangesCluster(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 3)
		joiner, target, third := c.nodes[0], c.nodes[1], c.nodes[2]
		old := target.Map().Cluster
		var asked atomic.Bool
		target.core.Mux.Handle(core.SvcJoin, func(ctx context.Context, from string, req []byte) ([]byte, error) {
			if target.core.CurrentCluster() != old {
				return membership.ServeJoinForTest(&target.Bootstrap, ctx, from, req)
			}
			asked.Store(true)
			return nil, store.ErrUncertain
		})
		joined := make(chan error, 1)
		go func() { joined <- meet(joiner, target.core.Options.Self.PeerAddr()) }()
		c.wait("a join request", asked.Load)
		if err := errors.Join(meet(target, third.core.Options.Self.PeerAddr()), <-joined); err != nil {
			t.Fatal(err)
		}
		c.one()
	})
}

// TestMeetNobody: a node is as it was after it has met itself, nobody, something that isn't a node, or one that has keys as well.
// CLUSTER MEET says OK where nobody answers, as Redis does, and the node gives up after a while.
func TestMeetNobody(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		said := make(chan string, 100)
		c := startLoneWith(t, 3, func(i int, o *Options) {
			if i == 0 {
				o.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: lines(said)})
			}
		})
		a, b := c.nodes[0], c.nodes[1]
		silent, err := testNetwork.Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		if err := meet(a, a.core.Options.Self.PeerAddr()); err != nil {
			t.Errorf("itself: %v", err)
		}
		for what, addr := range map[string]string{"nobody": net.JoinHostPort("127.0.0.1", "1"), "no node": silent.Addr().String()} {
			if err := a.Join.Meet(t.Context(), addr); err != nil {
				t.Errorf("%s: %v", what, err)
			}
			if len(a.Join.Met()) != 1 {
				t.Errorf("%s: it isn't tried again", what)
			}
			c.wait("the log has the reason", func() bool { return strings.Contains(<-said, "no node answers at "+addr) })
			c.wait("the node has given up", func() bool { return a.Join.Met() == nil })
		}
		if !a.Join.Pristine() {
			t.Errorf("the map has changed: %+v", a.Map().Image())
		}
		for _, n := range []*Node{a, b} {
			if _, err := onNode(n, "set", "k", n.ID()); err != nil {
				t.Fatal(err)
			}
		}
		if err := meet(a, b.core.Options.Self.PeerAddr()); err == nil || !strings.Contains(err.Error(), "have keys") {
			t.Errorf("both have keys: %v", err)
		}
		if err := meet(a, c.nodes[2].core.Options.Self.PeerAddr()); err != nil { // who has none joins
			t.Error(err)
		}
		for _, n := range []*Node{a, b} {
			if got, err := onNode(n, "get", "k"); err != nil || !strings.HasSuffix(got, n.ID()) {
				t.Errorf("%q %v", got, err)
			}
		}
	})
}

// TestMeetAfterCrash: a node that ended when the others knew it already, and it had still to become one of them, does so at its
// next start.
func TestMeetAfterCrash(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 2)
		a, b := c.nodes[0], c.nodes[1]
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := a.Slots.AddSlots(ctx, []slots.Range{{First: 0, Last: 100}}); err != nil {
			t.Fatal(err)
		}
		if err := b.Slots.AddSlots(ctx, []slots.Range{{First: 101, Last: 16383}}); err != nil {
			t.Fatal(err)
		}
		to := Invitation{PeerAddr: a.core.Options.Self.PeerAddr(), Cluster: a.Map().Cluster}
		if err := membership.SaveMeetingForTest(&b.Join, to); err != nil {
			t.Fatal(err)
		}
		if err := membership.EnrollForTest(&b.Join, ctx, to, b.core.SelfFor(to.PeerAddr), []slots.Range{{First: 101, Last: 16383}}); err != nil {
			t.Fatal(err)
		}
		c.stop(1)
		c.start(1)
		c.one()
		c.wait("all slots are served", func() bool { _, served := c.nodes[1].Map().Assigned(); return served == 16384 })
		c.wait("it is through", func() bool {
			left, _ := filepath.Glob(filepath.Join(c.opts[1].Dir, "meeting*"))
			return left == nil
		})
	})
}

// TestMeetOtherLevel: a node that is held at a lower feature level isn't taken in by one that has passed it, whoever of them is
// asked, and nothing changes.
func TestMeetOtherLevel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 2, func(i int, o *Options) {
			o.InitialNodes = nil
			if i == 1 {
				o.MaxLevel = func() rules.Level { return rules.MovesSlots - 1 }
			}
		})
		a, b := c.nodes[0], c.nodes[1]
		c.wait("both are clusters of one, at their levels", func() bool {
			return a.Map().Level >= rules.MovesSlots && b.Map().Cluster != "" && rules.OrFirst(b.Map().Level) == rules.MovesSlots-1
		})
		for _, n := range []*Node{a, b} {
			other := c.nodes[0]
			if n == a {
				other = b
			}
			if err := meet(n, other.core.Options.Self.PeerAddr()); err == nil || !strings.Contains(err.Error(), "feature level") {
				t.Errorf("%v", err)
			}
			if len(a.Map().Nodes) != 1 || len(b.Map().Nodes) != 1 || a.core.CurrentCluster() == b.core.CurrentCluster() {
				t.Fatal("they are one cluster")
			}
		}
	})
}

// TestMeetAnswerLost: the others enter a node into their map, and it doesn't hear of that at first. It becomes a member with the slots
// that it was asked to serve, also those from between, and no client writes anything that would keep it from that.
func TestMeetAnswerLost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startLone(t, 2)
		a, b := c.nodes[0], c.nodes[1]
		if err := a.Slots.AddSlots(t.Context(), []slots.Range{{First: 0, Last: 100}}); err != nil {
			t.Fatal(err)
		}
		if err := b.Slots.AddSlots(t.Context(), []slots.Range{{First: 101, Last: 16382}}); err != nil {
			t.Fatal(err)
		}
		entered, lost := make(chan struct{}), 0
		a.core.Mux.Handle(core.SvcJoin, func(ctx context.Context, from string, req []byte) ([]byte, error) {
			answer, err := membership.ServeJoinForTest(&a.Bootstrap, ctx, from, req)
			if err != nil || lost == 3 {
				return answer, err
			}
			if lost++; lost == 1 {
				close(entered)
			}
			return nil, store.ErrUncertain
		})
		var all sync.WaitGroup
		all.Go(func() {
			if err := meet(b, a.core.Options.Self.PeerAddr()); err != nil {
				t.Error(err)
			}
		})
		<-entered
		all.Go(func() {
			if err := b.Slots.AddSlots(t.Context(), []slots.Range{{First: 16383, Last: 16383}}); err != nil {
				t.Error(err)
			}
		})
		c.wait("a client's write", func() bool {
			_, err := c.do("SET", "k", "v") // in slot 7629
			return err == nil
		})
		all.Wait()
		c.one()
		c.wait("all slots are served", func() bool { _, served := b.Map().Assigned(); return served == 16384 })
		read := ""
		c.wait("a read", func() bool { // its group may just be given to the node that has joined
			r, err := c.do("GET", "k")
			read = r
			return err == nil
		})
		if !strings.Contains(read, "v") {
			t.Errorf("the client's write is lost: %q", read)
		}
		if home := b.Map().HomeOf(b.ID()); home == nil || slots.Count(b.Map().RangesOf(home.ID)) != 16383-100 {
			t.Errorf("the node serves other slots than it was asked to: %+v", b.Map().Image().Slots)
		}
	})
}
