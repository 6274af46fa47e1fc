package forward

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/lending"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
)

// cluster has three nodes with cross-shard transactions and invalidations. Node b is the primary of
// the first shard, which has the key b, and node c of the second, with the key a. Node a has no
// shard. Its replica is a separate server with all slots; see unsharded.
type cluster []*member

// member is a node of a cluster. It is also its own fsm.Tracker and Delivery.
type member struct {
	*fakeNode
	peers  cluster
	across *lending.Coordinator

	cached      atomic.Bool // A client has cached cachedKey, or the same name with another hash tag.
	undelivered atomic.Bool // A cross-shard operation has caused a message that is still in transit.
}

const (
	latency   = time.Millisecond // Between two nodes.
	cachedKey = "cached"
)

// withCluster runs a test on a virtual clock, and then requires that the nodes become idle.
func withCluster(t *testing.T, level rules.Level, test func(*testing.T, cluster)) {
	synctest.Test(t, func(t *testing.T) {
		nodes, c := closedFakes(t, 3), make(cluster, 3)
		m := nodes[0].m
		m.Level = level
		m.Groups[First], m.Groups[First+1] = &slots.Group{ID: First}, &slots.Group{ID: First + 1}
		for slot := range m.Slots {
			m.Slots[slot] = First + uint32(slot*2/hashslot.Count)
		}
		for i, n := range nodes {
			c[i], n.second = &member{fakeNode: n, peers: c}, nodes[2]
			n.leader.Store(nodes[1])
			c[i].start(First + uint32(i/2))
			for _, to := range nodes {
				n.net.SetDelay(n.name, to.name, latency, 0)
			}
		}
		defer closeFakes(nodes)
		c[1].leads.Store(true)
		c[1].fw.Of(First).Lead()
		c[2].fw.Of(First + 1).Lead()
		test(t, c)
		c.awaitIdle()
	})
}

// start opens the node with a replica of the given shard.
func (n *member) start(shard uint32) {
	n.across = lending.New(transactions{n}, lending.Options{Machine: fsm.Options{Databases: 2}})
	n.open(func(o *store.GroupOptions) {
		opt := &n.fw.opt
		opt.Databases, opt.Machine.Databases, opt.Tracker, opt.Delivery, opt.Across = 2, 2, n, n, transactions{n}
		opt.Pipeline = func(p *fsm.Pipeline) error { defer n.undelivered.Store(true); return n.across.DoPipeline(p) }
		o.Level = func() rules.Level { return n.m.Level }
		o.Replica.Group, o.AwaitDelivery, o.OnDebt = shard, n.fw.AwaitDelivery, func() { n.across.Recover(shard) }
		o.Machine.Databases, o.Machine.Shard, o.Machine.Tracker = 2, shard != First, n.fw.Of(shard).Tracker()
		o.Machine.Redirect = func(w *resp.Writer, slot uint16) { w.Error(fmt.Sprint("MOVED ", slot)) }
		o.OnWriteBack = func(node, tx string, replies []byte) { n.across.Completed(shard, node, tx, replies) }
		o.OnLeader = func(_ context.Context, g *store.Group) error {
			own, from := fsm.SlotSet{}, uint16(shard-First)*(hashslot.Count/2)
			if own.Add(from, from+hashslot.Count/2-1); n == n.peers[0] {
				own.Add(0, hashslot.Count-1)
			}
			return g.Propose(&fsm.Unit{Ops: fsm.Own(&own, 1)})
		}
	})
	n.across.Offer()
	n.mux.OnDown(func(id string) { n.Spawn(func() { n.fw.Lost(id); n.across.Lost(id) }) })
}

func (c cluster) primaryOf(key string) *member {
	return c[1+c[0].m.Slots[hashslot.Of([]byte(key))]-First]
}

// awaitIdle requires that everything ends that the nodes have started for their clients.
func (c cluster) awaitIdle() {
	for _, n := range c {
		poll.NoError(n.t, time.Minute, "node "+n.name+" is idle", func() error {
			left := map[string]int{"goroutines": int(n.running.Load()) - 1, // Package lending keeps one.
				"batches": len(n.fw.inFlight) + len(n.fw.reads) + len(n.fw.renewals), "key locks": len(n.g.Loans())}
			for f := range n.fw.all() {
				f.mu.Lock()
				left["watches"] += len(f.watches)
				left["waits"] += len(f.waits)
				f.mu.Unlock()
				f.serving.mu.Lock()
				left["waits of other nodes"] += len(f.serving.waits)
				f.serving.mu.Unlock()
				left["slow calls"] += int(f.slow.Load())
				left["subscribers"] += len(f.subscribers.all())
			}
			for what, count := range left {
				if count != 0 {
					return fmt.Errorf("%s: %d", what, count)
				}
			}
			return nil
		})
	}
}

// send runs operations as a session does, and returns their replies. It requires that no reply
// overtakes a message, that errors are counted, and that nothing polls the connection afterwards.
func (n *member) send(ops ...fsm.Op) (replies []string) {
	var done atomic.Pointer[time.Time]
	u := &fsm.Unit{Ops: ops, Reply: newReply(2), Abandoned: func() bool {
		if at := done.Load(); at != nil && time.Since(*at) > time.Second {
			n.t.Error("the connection is still polled after the reply")
			return true
		}
		return false
	}}
	for ; len(u.Ops) > 0; u.Ops, u.Ran = u.Ops[len(u.Attempted()):], 0 {
		if err := n.fw.Sessions().Do(u); err != nil {
			u.Fail(u.Attempted(), err.Error())
		}
		if n.undelivered.Swap(false) {
			n.t.Error("a reply has not waited for the delivery of messages")
		}
	}
	done.Store(new(time.Now()))
	failed := 0
	for _, reply := range resp.Split(u.Reply.Buf) {
		if replies = append(replies, readable(reply)); reply[0] == '-' {
			failed++
		}
	}
	if len(replies) != len(ops) || u.Reply.Errors != failed {
		n.t.Fatalf("%d operations have the replies %q with %d errors", len(ops), replies, u.Reply.Errors)
	}
	return replies
}

// unsharded returns the reply of a server that has a single shard.
func (c cluster) unsharded(op fsm.Op) string {
	Locate(&op)
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: newReply(2)}
	if err := c[0].g.Do(u); err != nil {
		c[0].t.Fatal(err)
	}
	return readable(u.Reply.Buf)
}

func readable(reply []byte) string { return strings.Join(strings.Fields(string(reply)), " ") }

// parse returns a command, or a transaction of several that are separated by ";". A single
// underscore stands for a space, and a backslash for a line end.
func parse(commands string) fsm.Op {
	ops := pipeline(commands).Ops
	for i := range ops {
		for j, arg := range ops[i].Args {
			ops[i].Args[j] = []byte(strings.NewReplacer("__", "_", "_", " ", `\`, "\n").Replace(string(arg)))
		}
		if ops[i].Cmd = fsm.CommandNamed(ops[i].Args); ops[i].Cmd == nil { // The session answers it.
			ops[i] = fsm.Op{Raw: []byte("+OK\r\n"), Slot: -1}
		}
	}
	if len(ops) == 1 {
		return ops[0]
	}
	return fsm.Op{Tx: ops, Slot: -1}
}

func (n *member) Changed(_ int64, key []byte) {
	if key == nil || strings.HasSuffix(string(key), cachedKey) {
		n.Replaced()
	}
}

func (n *member) Missed(_, client int64, key []byte) { n.Changed(client, key) }
func (n *member) Replaced()                          { n.cached.Store(false) }
func (n *member) Applied()                           {}

func (n *member) Ordered() bool       { return true }
func (n *member) Await()              { n.undelivered.Store(false) }
func (n *member) Pending() bool       { return n.undelivered.Load() }
func (n *member) Reaches(string) bool { return true }
func (n *member) Drop(node string)    { n.peers[node[0]-'a'].Replaced() } // Its clients are disconnected.

// transactions connects a member to package lending, in both directions.
type transactions struct{ *member }

func (n transactions) Do(u *fsm.Unit) error {
	defer n.undelivered.Store(true)
	return n.across.Do(u)
}

func (n transactions) Led(shard uint32) lending.Group {
	if g := n.fw.Of(shard).Here(); g != nil {
		return g
	}
	return nil
}

func (n transactions) Watched(w *fsm.Watch) (parts []lending.WatchedPart) {
	for _, p := range n.fw.Watched(w) {
		parts = append(parts, lending.WatchedPart(p))
	}
	return parts
}

func (n transactions) HeldWatch(node string, id uint64) *fsm.Watch { return n.fw.HeldWatch(node, id) }
func (n transactions) Subscribe(shard uint32) error                { return n.fw.Of(shard).Subscribe() }

func (n transactions) Shard(shard uint32) lending.Shard {
	return shardFunc(func(u *fsm.Unit) error { return n.fw.DoAt(shard, u) })
}

type shardFunc func(*fsm.Unit) error

func (f shardFunc) Do(u *fsm.Unit) error { return f(u) }
