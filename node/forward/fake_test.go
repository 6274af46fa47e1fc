package forward

import (
	"bytes"
	"cmp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// fakeNode is a node whose replica of the first group is alone, so that each node's data show what has run there. Who leads, and whom others
// take for the leader, is what the test says. The network is in memory, and time that of the test's bubble.
type fakeNode struct {
	t        *testing.T
	name, id string
	m        *slots.Map
	net      *simnet.Net
	mux      *peer.Mux
	fw       *Forwarder
	g        *store.Group
	stopping chan struct{}
	wg       sync.WaitGroup

	ticks  atomic.Int64 // of the clock by which steps are measured
	leads  atomic.Bool
	leader atomic.Pointer[fakeNode] // by what this node knows
	second *fakeNode                // that leads the second group with its replica; nil: there is none
	asked  func()                   // called when the node looks whether it leads; fixed before anybody asks

	readsHere bool // Its replica answers reads while another node leads.

	running  atomic.Int32              // The goroutines of Spawn.
	cut      atomic.Bool               // The result of Cut.
	blind    atomic.Bool               // It knows no other node as a primary.
	staleMap atomic.Pointer[slots.Map] // Replaces m unless it is nil.
}

// newFakes returns nodes of which none leads.
func newFakes(t *testing.T, n int) []*fakeNode {
	nodes := closedFakes(t, n)
	for _, n := range nodes {
		n.open(func(*store.GroupOptions) {})
	}
	return nodes
}

// closedFakes returns nodes that the caller must open.
func closedFakes(t *testing.T, n int) []*fakeNode {
	network, m := simnet.New(1), slots.NewMap()
	m.Cluster, m.Level = "x", rules.Newest
	nodes := make([]*fakeNode, n)
	for i := range nodes {
		name := string(rune('a' + i))
		nodes[i] = &fakeNode{t: t, name: name, id: strings.Repeat(name, 40), m: m, net: network, stopping: make(chan struct{}), asked: func() {}}
		m.Nodes[nodes[i].id] = &slots.Node{ID: nodes[i].id, Host: name, PeerPort: 17001}
	}
	return nodes
}

// lonely is a transport to nobody.
type lonely struct{ *raft.InmemTransport }

func (lonely) SetHeartbeats(func(uint64, raft.ServerID) (uint64, bool)) {}

func (lonely) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(store.Status, error)) {
	answer(store.Status{}, store.ErrNoQuorum)
}

// open starts the node. configure may change the options of its forwarder and its replica.
func (n *fakeNode) open(configure func(*store.GroupOptions)) {
	must := func(err error) {
		if err != nil {
			n.t.Fatal(err)
		}
	}
	var err error
	n.mux, err = peer.Open(peer.Options{Addr: n.name + ":17001", NodeID: n.id, ClusterID: func() string { return "x" }, Network: n.net.Host(n.name)})
	must(err)
	addr, transport := raft.NewInmemTransport("")
	mem := raft.NewInmemStore()
	n.fw = New(n, Options{Databases: 1, Logger: hclog.NewNullLogger(), Refusal: error.Error})
	o := store.GroupOptions{Machine: fsm.Options{Databases: 1, Clock: func() int64 { return n.ticks.Add(1) }},
		Level: func() rules.Level { return rules.Newest }, SnapshotBytes: 1 << 40,
		Replica: store.ReplicaOptions{Group: First, NodeID: n.id, Transport: lonely{transport}, Logger: hclog.NewNullLogger(),
			Files: &store.Files{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}}}
	configure(&o)
	n.g, err = store.OpenGroup(o)
	must(err)
	must(n.g.Bootstrap([]raft.Server{{ID: raft.ServerID(n.id), Address: addr}}))
	for n.g.Serving() == 0 {
		time.Sleep(time.Millisecond)
	}
	n.fw.Offer()
	n.mux.OnDown(func(id string) { n.Spawn(func() { n.fw.Lost(id) }) })
}

func closeFakes(nodes []*fakeNode) {
	for _, n := range nodes {
		close(n.stopping)
		if err := n.g.Close(); err != nil {
			n.t.Error(err)
		}
		n.mux.Close()
	}
	for _, n := range nodes {
		n.wg.Wait()
	}
}

func (n *fakeNode) ID() string                { return n.id }
func (n *fakeNode) Map() *slots.Map           { return cmp.Or(n.staleMap.Load(), n.m) }
func (n *fakeNode) Mux() *peer.Mux            { return n.mux }
func (n *fakeNode) Several() bool             { return true }
func (n *fakeNode) Cut() bool                 { return n.cut.Load() }
func (n *fakeNode) Stopping() <-chan struct{} { return n.stopping }

func (n *fakeNode) Spawn(f func()) bool {
	n.running.Add(1)
	n.wg.Go(func() { defer n.running.Add(-1); f() })
	return true
}

func (n *fakeNode) ReadHere(_ uint32, u *fsm.Unit) bool {
	return n.readsHere && n.g.ReadHere(u, time.Now().UnixMilli())
}

func (n *fakeNode) Replica(group uint32) *store.Group {
	n.asked()
	if group == First && n.leads.Load() || group != First && n.second == n {
		return n.g
	}
	return nil
}

func (n *fakeNode) Leader(group uint32) *slots.Node {
	to := n.leader.Load()
	if group != First {
		to = n.second
	}
	if to != nil && to != n && !n.blind.Load() {
		return n.m.Nodes[to.id]
	}
	return nil
}

// unit returns that of one command.
func unit(words ...string) *fsm.Unit {
	op := fsm.Op{Cmd: fsm.CommandOf(words[0]), Slot: -1}
	for _, w := range words {
		op.Args = append(op.Args, []byte(w))
	}
	return &fsm.Unit{Ops: []fsm.Op{op}, Reply: &resp.Writer{Proto: 2}}
}

// has returns the value of a key at this node's replica, "" if there is none.
func (n *fakeNode) has(key string) string {
	u := unit("GET", key)
	if err := n.g.Do(u); err != nil {
		n.t.Error(err)
	}
	_, text, _ := bytes.Cut(bytes.TrimSuffix(u.Reply.Buf, []byte("\r\n")), []byte("\r\n"))
	return string(text)
}
