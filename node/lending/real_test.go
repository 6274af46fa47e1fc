package lending

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/transport/peer"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// realCluster are nodes with a replica of each group, which talk over a network in memory. What a node has stored outlives it.
type realCluster struct {
	t     testing.TB
	net   *simnet.Net
	m     *slots.Map
	mu    sync.Mutex
	nodes []*realNode // that run
	disks []map[uint32]*store.Files
	bytes atomic.Int64 // of entries that the nodes' logs have taken
}

// countedLog is a log of the cluster.
type countedLog struct {
	*raft.InmemStore
	bytes *atomic.Int64
}

func (l countedLog) StoreLogs(logs []*raft.Log) error {
	for _, e := range logs {
		l.bytes.Add(int64(len(e.Data)))
	}
	return l.InmemStore.StoreLogs(logs)
}

func (l countedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

type realNode struct {
	c        *realCluster
	i        int
	name, id string
	mux      *peer.Mux
	l        *Coordinator
	groups   map[uint32]*store.Group
	stopping chan struct{}

	mu      sync.Mutex
	ended   bool
	watched map[*fsm.Watch][]WatchedPart // of its sessions
	held    map[uint64]*fsm.Watch        // for sessions of all nodes
	parts   uint64                       // of watches, so far
	wg      sync.WaitGroup
}

func newReal(t testing.TB, nodes, groups int) *realCluster {
	c := &realCluster{t: t, net: simnet.New(1), m: slots.NewMap(), nodes: make([]*realNode, nodes)}
	c.m.Level = rules.Newest
	for i := range nodes {
		name := string(rune('a' + i))
		id := strings.Repeat(name, 40)
		c.m.Nodes[id] = &slots.Node{ID: id, Host: name, PeerPort: 17001}
		c.disks = append(c.disks, map[uint32]*store.Files{})
	}
	for g := range groups {
		c.m.Groups[uint32(g+1)] = &slots.Group{ID: uint32(g + 1), Members: c.m.NodeIDs()}
	}
	for s := range c.m.Slots {
		c.m.Slots[s] = uint32(s*groups/hashslot.Count) + 1
	}
	for i := range nodes {
		c.open(i)
	}
	c.wait("all groups are led", func() bool { return c.led() == groups })
	return c
}

func (c *realCluster) close() {
	for _, n := range c.nodes {
		n.close()
	}
}

// led returns how many groups are led.
func (c *realCluster) led() (led int) {
	for id := range c.m.Groups {
		if c.leader(id) != nil {
			led++
		}
	}
	return led
}

func (c *realCluster) node(i int) *realNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i]
}

func (c *realCluster) leader(group uint32) *realNode {
	for i := range c.nodes {
		if n := c.node(i); !n.isEnded() && n.Led(group) != nil {
			return n
		}
	}
	return nil
}

func (c *realCluster) wait(what string, ok func() bool) {
	c.t.Helper()
	poll.True(c.t, time.Minute, what, ok)
}

// settled waits until nothing is lent or owed.
func (c *realCluster) settled() {
	c.t.Helper()
	c.wait("nothing is lent or owed", func() bool {
		for id := range c.m.Groups {
			n := c.leader(id)
			if n == nil || len(n.groups[id].Loans())+len(n.groups[id].Debts()) > 0 {
				return false
			}
		}
		return true
	})
}

// link is a group's way to its other replicas.
type link struct {
	*peer.GroupTransport
	mux   *peer.Mux
	group uint32
}

const (
	svcStatus byte = 250
	svcRun    byte = 251
)

func (k link) AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(store.Status, error)) {
	k.mux.Go(string(id), string(addr), svcStatus, appendGroup(nil, k.group), limit, func(b []byte, err error) {
		if err != nil || len(b) != 24 {
			answer(store.Status{}, errors.New("no status"))
			return
		}
		answer(store.Status{Term: binary.BigEndian.Uint64(b), LastIndex: binary.BigEndian.Uint64(b[8:]), Applied: binary.BigEndian.Uint64(b[16:])}, nil)
	})
}

// open starts the process of a node.
func (c *realCluster) open(i int) *realNode {
	name := string(rune('a' + i))
	n := &realNode{c: c, i: i, name: name, id: strings.Repeat(name, 40), groups: map[uint32]*store.Group{}, stopping: make(chan struct{}),
		watched: map[*fsm.Watch][]WatchedPart{}, held: map[uint64]*fsm.Watch{}}
	var err error
	n.mux, err = peer.Open(peer.Options{Addr: name + ":17001", NodeID: n.id, ClusterID: func() string { return "x" }, Network: c.net.Host(name)})
	if err != nil {
		c.t.Fatal(err)
	}
	n.mux.Handle(svcStatus, func(_ context.Context, _ string, req []byte) ([]byte, error) {
		r := reader{wire.Reader{Rest: req}}
		g := n.group(r.group())
		if g == nil {
			return nil, errors.New("it isn't open")
		}
		st := g.Status()
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, st.Term), st.LastIndex), st.Applied), nil
	})
	n.mux.Handle(svcRun, n.serveRun)
	n.l = New(n, Options{Machine: fsm.Options{Databases: 4}})
	n.l.Offer()
	n.mux.OnDown(func(id string) { n.Spawn(func() { n.l.Lost(id) }) })
	var members []raft.Server
	for _, id := range c.m.NodeIDs() {
		members = append(members, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(c.m.Nodes[id].PeerAddr())})
	}
	for _, id := range c.m.GroupIDs() {
		files := c.disks[i][id]
		if files == nil {
			mem := raft.NewInmemStore()
			files = &store.Files{Log: countedLog{mem, &c.bytes}, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}
			c.disks[i][id] = files
		}
		f := *files
		g, err := store.OpenGroup(store.GroupOptions{
			Machine: fsm.Options{Databases: 4, Cluster: true, Redirect: func(w *resp.Writer, slot uint16) { w.Error(fmt.Sprint("MOVED ", slot)) }},
			Replica: store.ReplicaOptions{Group: id, NodeID: n.id, Files: &f, Transport: link{n.mux.Group(id), n.mux, id}, Logger: hclog.NewNullLogger()},
			Level:   func() rules.Level { return rules.Newest }, SnapshotBytes: 1 << 40,
			OnDebt:      func() { n.l.Recover(id) },
			OnWriteBack: func(node, tx string, replies []byte) { n.l.Completed(id, node, tx, replies) },
			OnLeader: func(_ context.Context, g *store.Group) error {
				var own fsm.SlotSet
				for s, of := range c.m.Slots {
					if of == id {
						own.Add(uint16(s), uint16(s))
					}
				}
				defer n.l.Recover(id)
				return g.Propose(&fsm.Unit{Ops: fsm.Own(&own, 1)})
			}})
		if err != nil {
			c.t.Fatal(err)
		}
		n.mu.Lock()
		n.groups[id] = g
		n.mu.Unlock()
		if err := g.Bootstrap(members); err != nil {
			c.t.Fatal(err)
		}
	}
	c.mu.Lock()
	c.nodes[i] = n
	c.mu.Unlock()
	return n
}

func (n *realNode) group(id uint32) *store.Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.groups[id]
}

// kill ends the process: the others find their connections reset.
func (n *realNode) kill() {
	n.c.net.Crash(n.name)
	n.close()
}

func (n *realNode) close() {
	n.mu.Lock()
	ended := n.ended
	n.ended = true
	n.mu.Unlock()
	if ended {
		return
	}
	close(n.stopping)
	for _, g := range n.groups {
		if err := g.Close(); err != nil {
			n.c.t.Error(err)
		}
	}
	n.mux.Close()
	n.wg.Wait()
}

func (n *realNode) isEnded() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ended
}

func (n *realNode) ID() string                { return n.id }
func (n *realNode) Map() *slots.Map           { return n.c.m }
func (n *realNode) Mux() *peer.Mux            { return n.mux }
func (n *realNode) Stopping() <-chan struct{} { return n.stopping }
func (n *realNode) Subscribe(uint32) error    { return nil }
func (n *realNode) Shard(group uint32) Shard  { return realShard{n, group} }

func (n *realNode) Spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended {
		return false
	}
	n.wg.Go(f)
	return true
}

func (n *realNode) Led(group uint32) Group {
	if g := n.group(group); g != nil && g.Serving() != 0 {
		return g
	}
	return nil
}

func (n *realNode) Leader(group uint32) *slots.Node {
	if g := n.group(group); g != nil {
		if id, _ := g.Leader(); id != n.id {
			return n.c.m.Nodes[id]
		}
	}
	return nil
}

// watch has a session of the node watch a key.
func (n *realNode) watch(w *fsm.Watch, key string) {
	parts, err := divide(n.Map(), needed(key), nil)
	if err != nil {
		n.c.t.Fatal(err)
	}
	at, p := n.c.leader(parts[0].group), WatchedPart{}
	n.mu.Lock()
	i := slices.IndexFunc(n.watched[w], func(p WatchedPart) bool { return p.Group == parts[0].group })
	if i < 0 {
		i = len(n.watched[w])
		n.parts++
		n.watched[w] = append(n.watched[w], WatchedPart{Group: parts[0].group, Node: at.id, Number: n.parts<<8 | uint64(n.i)})
	}
	n.watched[w][i].Keys = append(n.watched[w][i].Keys, parts[0].keys...)
	p = n.watched[w][i]
	n.mu.Unlock()
	at.mu.Lock()
	here := at.held[p.Number]
	if here == nil {
		here = &fsm.Watch{}
		at.held[p.Number] = here
	}
	at.mu.Unlock()
	if err := at.group(p.Group).Watch(here, 0, [][]byte{[]byte(key)}); err != nil {
		n.c.t.Error(err)
	}
}

func (n *realNode) Watched(w *fsm.Watch) []WatchedPart {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.watched[w]
}

func (n *realNode) HeldWatch(_ string, number uint64) *fsm.Watch {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held[number]
}

// partOf returns what a group has of a session's watch.
func (s realShard) partOf(w *fsm.Watch) *WatchedPart {
	for _, p := range s.n.Watched(w) {
		if p.Group == s.group {
			return &p
		}
	}
	return nil
}

// realShard is a group as sessions use it: see node/forward.
type realShard struct {
	n     *realNode
	group uint32
}

func (s realShard) Do(u *fsm.Unit) error {
	watch := u.Ops[0].Watch
	defer func() { u.Ops[0].Watch = watch }()
	for end := time.Now().Add(retryLimit); ; time.Sleep(retryAfter) {
		err := store.ErrNotLeader
		if g := s.n.Led(s.group); g != nil {
			if watch != nil {
				u.Ops[0].Watch = s.n.HeldWatch(s.n.id, s.partOf(watch).Number)
			}
			err = g.(*store.Group).Do(u)
		} else if to := s.n.Leader(s.group); to != nil {
			err = s.forward(to, u)
		}
		if !errors.Is(err, store.ErrNotLeader) && !errors.Is(err, store.ErrNoQuorum) || time.Now().After(end) {
			return err
		}
	}
}

func (s realShard) forward(to *slots.Node, u *fsm.Unit) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	b, err := s.n.mux.Call(ctx, to.ID, to.PeerAddr(), svcRun, fsm.AppendForward(appendGroup(nil, s.group), u, func(w *fsm.Watch) (uint64, bool) {
		p := s.partOf(w)
		return p.Number, p.Node == to.ID
	}))
	if err != nil {
		return callError(err)
	}
	if b[0] != 0 {
		return errorOf(b[0])
	}
	if !u.TakeReplies(b[2:]) {
		return errMalformed
	}
	u.SetOutcome(fsm.Outcome(b[1]))
	return nil
}

func (n *realNode) serveRun(_ context.Context, _ string, req []byte) ([]byte, error) {
	r := reader{wire.Reader{Rest: req}}
	g := n.group(r.group())
	if g == nil || g.Serving() == 0 {
		return []byte{codeOf(store.ErrNotLeader)}, nil
	}
	u, err := fsm.ParseForward(r.Rest, 4, func(number uint64) *fsm.Watch { return n.HeldWatch("", number) }, &fsm.Notification{})
	if err != nil {
		return nil, err
	}
	if err := g.Do(u); err != nil {
		return []byte{codeOf(err)}, nil
	}
	u.PackReplies()
	return append([]byte{0, byte(u.Outcome())}, u.Reply.Buf...), nil
}

// run runs a command as a session of a node would; several are a transaction.
func run(l *Coordinator, lines ...string) string {
	u := &fsm.Unit{Reply: &resp.Writer{Proto: 2}}
	ops := make([]fsm.Op, len(lines))
	for i, line := range lines {
		ops[i] = command(strings.Fields(line)...)
	}
	if u.Ops = ops; len(ops) > 1 {
		u.Ops = []fsm.Op{{Tx: ops, Slot: -1}}
	}
	if err := l.Do(u); err != nil {
		return err.Error()
	}
	return strings.ReplaceAll(strings.TrimSpace(string(u.Reply.Buf)), "\r\n", " ")
}

// TestRealGroups: the commands of TestCommands, on groups with replicas.
func TestRealGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		checkCommands(t, func(i int) *Coordinator { return c.nodes[i%3].l })
		c.settled()
	})
}

// TestRealWatch: as TestWatch, on real groups.
func TestRealWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		checkWatch(t, func(i int) *Coordinator { return c.nodes[i].l }, func(i int, w *fsm.Watch, key string) { c.nodes[i].watch(w, key) })
		c.settled()
	})
}

// TestNextLeaderAttends: a loan whose coordinator is gone ends, and what home owes comes back, although those who led then are
// gone, too, and nothing else happens.
func TestNextLeaderAttends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReal(t, 3, 3)
		defer c.close()
		parts, err := divide(c.nodes[0].Map(), []fsm.NeededKey{{Key: []byte("b"), Writes: true}, {Key: []byte("a")}}, nil)
		if err != nil {
			t.Fatal(err)
		}
		l := c.nodes[0].l
		tx := fsm.Across{ID: newID(), Node: c.nodes[0].id, Home: parts[1].group}
		if how := l.lock(tx, &parts[0], lockOptions{}); how.err != nil {
			t.Fatal(how.err)
		}
		var clients sync.WaitGroup
		for range 3 {
			for _, p := range parts {
				i := c.leader(p.group).i
				c.nodes[i].kill()
				c.open(i)
				c.wait("another one leads", func() bool { return c.led() == 3 })
			}
			c.settled()
			home := c.leader(parts[1].group)
			lender := c.leader(parts[0].group)
			c.net.Isolate(lender.name) // so that home still owes when it ends
			clients.Go(func() { run(home.l, "SET b 1", "SET a 1") })
			time.Sleep(10 * time.Millisecond)
			c.net.Rejoin(lender.name)
		}
		clients.Wait()
		c.settled()
		if got := run(c.nodes[1].l, "SET b x"); got != "+OK" {
			t.Error(got)
		}
	})
}

// TestRealFaults: as TestFaults, with real groups on three nodes, of which one at a time fails.
func TestRealFaults(t *testing.T) {
	seed := *faultSeed
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("again with: -fault-seed %d", seed)
	synctest.Test(t, func(t *testing.T) { realFaults(t, rand.New(rand.NewPCG(seed, 2)), shorter(8*time.Second)) })
}

func realFaults(t *testing.T, r *rand.Rand, length time.Duration) {
	c := newReal(t, 3, 3)
	defer c.close()
	w := newWorkload(t, r, length)
	for i := range c.nodes {
		for j := range c.nodes {
			if i != j {
				c.net.SetDelay(c.nodes[i].name, c.nodes[j].name, 200*time.Microsecond, time.Millisecond)
			}
		}
		w.begin(c.nodes[i].l, c.nodes[i].isEnded)
	}
	for time.Now().Before(w.end) {
		time.Sleep(time.Duration(50+w.chance(600)) * time.Millisecond)
		i := w.chance(3)
		n, other := c.nodes[i], c.nodes[(i+1)%3]
		switch w.chance(5) {
		case 0, 1:
			n.kill()
			time.Sleep(time.Duration(w.chance(1500)) * time.Millisecond)
			w.begin(c.open(i).l, c.nodes[i].isEnded)
		case 2:
			c.net.Cut(n.name, other.name)
			time.Sleep(time.Duration(w.chance(1500)) * time.Millisecond)
			c.net.Heal(n.name, other.name)
		case 3:
			c.net.Reset(n.name, other.name)
		case 4:
			c.net.Isolate(n.name)
			time.Sleep(time.Duration(w.chance(1500)) * time.Millisecond)
			c.net.Rejoin(n.name)
		}
	}
	w.clients.Wait()
	c.settled()
	w.check(c.nodes[0].l)
}
