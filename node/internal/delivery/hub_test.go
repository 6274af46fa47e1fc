package delivery

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// testNode is a node with one subscriber.
type testNode struct {
	t   *testing.T
	id  string
	m   atomic.Pointer[slots.Map]
	net *simnet.Net
	mux *peer.Mux
	hub *Hub

	tasks        sync.WaitGroup
	received     []string
	disconnected atomic.Bool
	left         atomic.Bool // The subscriber has gone.
	deliver      func()      // If set, it is called instead of recording a message.
	freezes      atomic.Bool // The next call to another node is delayed, as if the process were frozen.
}

func (n *testNode) ID() string                { return n.id }
func (n *testNode) Map() *slots.Map           { return n.m.Load() }
func (n *testNode) OneServer() bool           { return true }
func (n *testNode) Removed() bool             { return false }
func (n *testNode) Primary() string           { return "a" }
func (n *testNode) Spawn(f func()) bool       { n.tasks.Go(f); return true }
func (n *testNode) Stopping() <-chan struct{} { return n.t.Context().Done() }
func (n *testNode) Answer([]byte) int64       { return 0 }
func (n *testNode) NewPrimary(uint32, string) {}
func (n *testNode) Listening() bool           { return !n.left.Load() }
func (n *testNode) Disconnect(string)         { n.disconnected.Store(true) }

func (n *testNode) Mux() *peer.Mux {
	if n.freezes.Swap(false) {
		time.Sleep(ackLimit + time.Second)
	}
	return n.mux
}

func (n *testNode) Deliver(_ Kind, _, payload []byte) int64 {
	if n.deliver != nil {
		n.deliver()
	} else {
		n.received = append(n.received, string(payload))
	}
	return 1
}

func startIdleNodes(t *testing.T, ids ...string) (nodes []*testNode) {
	network, m := simnet.New(1), slots.NewMap()
	m.Level, m.Groups[1] = rules.Newest, &slots.Group{ID: 1}
	for _, id := range ids {
		m.Nodes[id] = &slots.Node{ID: id, Host: id, PeerPort: 1}
		mux, err := peer.Open(peer.Options{Addr: id + ":1", NodeID: id, ClusterID: func() string { return "x" }, Network: network.Host(id)})
		if err != nil {
			t.Fatal(err)
		}
		n := &testNode{t: t, id: id, net: network, mux: mux}
		n.m.Store(m)
		n.hub, nodes = New(n, n, hclog.NewNullLogger()), append(nodes, n)
		n.hub.Offer()
		t.Cleanup(func() { mux.Close(); n.tasks.Wait() })
	}
	return nodes
}

func startNodes(t *testing.T, ids ...string) []*testNode {
	nodes := startIdleNodes(t, ids...)
	for _, n := range nodes {
		n.hub.Listen()
	}
	return nodes
}

// TestReturningPrimaryRepeatsNothing covers a primary that applies its last entry again, after a restart
// or a repair, and then becomes the primary once more.
func TestReturningPrimaryRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, "a", "b")
		time.Sleep(time.Second)
		primary, entry := nodes[0].hub, Position{Group: 1, Index: 7, Time: time.Now().UnixMilli()}
		want := []string{"first", "second"}
		apply := func() {
			for _, payload := range want {
				primary.Emit(entry, false, Published, []byte("channel"), []byte(payload))
			}
		}
		primary.Lead(1)
		apply()
		primary.Follow(1)
		apply()
		primary.Lead(1)
		synctest.Wait()
		for _, n := range nodes {
			if !slices.Equal(n.received, want) {
				t.Errorf("the subscriber at %s has received %q", n.id, n.received)
			}
		}
	})
}

// TestReopenedReplicaRepeatsNothing covers a follower that replays its log, as a promoted witness does,
// and then becomes the primary.
func TestReopenedReplicaRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, "a", "b")
		time.Sleep(time.Second)
		follower, entry := nodes[1].hub, Position{Group: 1, Index: 7, Time: time.Now().UnixMilli()}
		for range 2 {
			follower.Reopen(1)
			follower.Emit(entry, false, Published, []byte("channel"), []byte("once"))
		}
		follower.Lead(1)
		synctest.Wait()
		for _, n := range nodes {
			if !slices.Equal(n.received, []string{"once"}) {
				t.Errorf("the subscriber at %s has received %q", n.id, n.received)
			}
		}
	})
}

// TestFrozenSenderBlamesNobody lets a batch's time limit pass while its sender is frozen.
func TestFrozenSenderBlamesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startIdleNodes(t, "a", "b")
		sender, receiver := nodes[0], nodes[1]
		receiver.hub.Listen()
		sender.freezes.Store(true)
		sender.hub.Publish(Published, []byte("channel"), []byte("late"))
		time.Sleep(2 * heartbeat) // The receiver would learn of a lapse in this time.
		synctest.Wait()
		if receiver.disconnected.Load() || !slices.Equal(receiver.received, []string{"late"}) {
			t.Errorf("the subscriber has received %q; disconnected: %v", receiver.received, receiver.disconnected.Load())
		}
	})
}

// TestPrimarySucceedsItself covers a primary that crashes with undelivered messages. Only another
// replica would still have them.
func TestPrimarySucceedsItself(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			nodes := startNodes(t, "a", "b")
			a, b := nodes[0], nodes[1]
			a.hub.Lead(1)
			if synctest.Wait(); replaced {
				b.hub.Lead(1)
			}
			restarted := New(a, a, hclog.NewNullLogger())
			restarted.Offer()
			restarted.Lead(1)
			restarted.Emit(Position{Group: 1, Index: 9}, true, Published, nil, nil)
			if time.Sleep(time.Second); b.disconnected.Load() == replaced {
				t.Errorf("with another primary in between: %v; disconnected: %v", replaced, b.disconnected.Load())
			}
		})
	}
}

// TestPrimaryCrashesBeforeFirstMessage covers a subscriber that came after the election, and has not
// received anything yet. The restart of another node must not disconnect it.
func TestPrimaryCrashesBeforeFirstMessage(t *testing.T) {
	for crashed, want := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			nodes := startIdleNodes(t, "a", "b", "c")
			nodes[0].hub.Lead(1)
			nodes[2].hub.Listen()
			synctest.Wait()
			restarted := New(nodes[crashed], nodes[crashed], hclog.NewNullLogger())
			restarted.Offer()
			restarted.Lead(1)
			if time.Sleep(2 * heartbeat); nodes[2].disconnected.Load() != want {
				t.Errorf("after a restart of %s, disconnected: %v", nodes[crashed].id, !want)
			}
		})
	}
}

// TestResendAfterLapse covers the subscribers that connect after their node has missed messages. If a
// new primary sent them those messages, they would arrive after newer ones from other shards.
func TestResendAfterLapse(t *testing.T) {
	for _, c := range []struct {
		steps, want  string // A digit is a message that the old primary delivers; 2 is the last in the log.
		disconnected bool
	}{
		{steps: "1 lapse", want: "1 3", disconnected: true},
		{steps: "1 report", want: "1 3", disconnected: true},
		{steps: "1 unheard", want: "1 3", disconnected: true},
		{steps: "1 2 lapse", want: "1 2 3"},
		{steps: "lapse 1", want: "1 2 3"},
	} {
		for next := 1; next <= 2; next++ {
			synctest.Test(t, func(t *testing.T) {
				nodes := startNodes(t, "a", "b", "c")
				old, b, successor := nodes[0].hub, nodes[1], nodes[next].hub
				time.Sleep(time.Second)
				logged := time.Now().UnixMilli()
				apply := func(h *Hub, digit string) {
					h.Emit(Position{Group: 1, Index: uint64(digit[0]), Time: logged}, false, Published, nil, []byte(digit))
				}
				old.Lead(1)
				time.Sleep(heartbeat / 2)
				for step := range strings.FieldsSeq(c.steps) {
					switch step {
					case "lapse":
						b.hub.noteLapse("b")
					case "unheard": // The report follows a failed announcement, between two subscribers.
						b.left.Store(true)
						b.hub.listener.hear("c", 1, nil, errRemoved)
						fallthrough
					case "report":
						nodes[2].hub.noteLapse("b")
					default:
						apply(old, step)
					}
					time.Sleep(time.Second)
				}
				b.disconnected.Store(false)
				apply(successor, "1")
				apply(successor, "2")
				successor.Lead(1)
				apply(successor, "3")
				synctest.Wait()
				if got := strings.Join(b.received, " "); got != c.want || b.disconnected.Load() != c.disconnected {
					t.Errorf("%+v, successor %d: received %q, disconnected %v", c, next, got, b.disconnected.Load())
				}
				if got := strings.Join(nodes[2].received, " "); got != "1 2 3" || nodes[2].disconnected.Load() {
					t.Errorf("%+v, successor %d: the node without a lapse has received %q, or disconnected", c, next, got)
				}
			})
		}
	}
}

func TestLargeMessagesWaitForTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startNodes(t, "a", "b")
		synctest.Wait()
		resume := make(chan struct{})
		nodes[0].deliver = func() {}
		nodes[1].deliver = func() { <-resume }
		var publishers sync.WaitGroup
		payload := make([]byte, queueBytes/8)
		for range 10 {
			publishers.Go(func() {
				if n := nodes[0].hub.Publish(Published, []byte("channel"), payload); n != 2 {
					t.Errorf("the message has reached %d subscribers", n)
				}
			})
		}
		synctest.Wait()
		close(resume)
		publishers.Wait()
	})
}
