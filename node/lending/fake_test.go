package lending

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// fakeCluster are nodes whose groups have one state each, which outlives all of them: an entry is a call under the group's lock.
// They follow the model of lending keys. Time is that of the test's bubble.
type fakeCluster struct {
	t      *testing.T
	net    *simnet.Net
	groups []*fakeGroup // from 1 on
	nodes  []*fakeNode
	m      atomic.Pointer[slots.Map]
	held   atomic.Uint64 // The holder of the lock on all keys, or 0.
}

type fakeNode struct {
	c        *fakeCluster
	name, id string
	mux      *peer.Mux
	l        *Coordinator
	stopping chan struct{}
	wg       sync.WaitGroup

	mu      sync.Mutex
	dead    bool
	watched map[*fsm.Watch][]WatchedPart
	held    map[uint64]*fsm.Watch
	parts   uint64

	holding  bool     // new goroutines begin with letGo
	heldBack []func() // which they run
}

type fakeGroup struct {
	forgetful  int  // payments that it doesn't note, as it isn't leading just then
	earlier    bool // it knows only what it did in earlier releases
	lends      int  // how often it has
	unlocks    int  // The number of calls of TakeBack.
	paused     bool // It refuses locks, as during a slot migration.
	backlog    bool // It rejects transactions, because too many write-backs are pending.
	full       bool // It refuses single transactions for lack of memory.
	resent     bool // It receives the next transaction twice, and only the second answer arrives.
	rejections int  // How often it has rejected a transaction because of paused or backlog.
	inquiries  int  // The number of calls of Outcome.

	c  *fakeCluster
	id uint32

	mu     sync.Mutex
	change sync.Cond // something was lent, came back, or another node leads
	leader *fakeNode
	m      *fsm.Machine
	index  uint64
	queue  []*fakeTurn
	loans  map[string]*fakeLoan
	ran    map[string]bool // IDs that have run, or never will: false
	debts  map[string]map[uint32]*fsm.Debt
	looks  map[*fsm.Watch][]fsm.NeededKey
	moving *fsm.SlotSet // to another group; nil: none
	lost   func() bool  // whether an answer is lost

	flaky func() bool   // Decides whether a call fails without an effect. It may be nil.
	slow  time.Duration // Delays each batch. It is set before the first.

	stalled chan struct{} // If it is not nil, TakeBack waits until it is closed.
}

const errFull = "OOM"

type fakeTurn struct{ keys []fsm.NeededKey }

type fakeLoan struct {
	fsm.OpenLoan
	keys []fsm.NeededKey
	at   time.Time
}

func newFake(t *testing.T, nodes, groups int) *fakeCluster {
	c := &fakeCluster{t: t, net: simnet.New(1)}
	m := slots.NewMap()
	m.Level = rules.Newest
	c.m.Store(m)
	for i := range nodes {
		n := c.node(string(rune('a' + i)))
		name := n.name
		m.Nodes[n.id] = &slots.Node{ID: n.id, Host: name, PeerPort: 17001}
		c.nodes = append(c.nodes, n)
	}
	for i := range groups {
		g := &fakeGroup{c: c, id: uint32(i + 1), leader: c.nodes[i%nodes], m: fsm.New(fsm.Options{Databases: 4}), loans: map[string]*fakeLoan{}, ran: map[string]bool{},
			debts: map[string]map[uint32]*fsm.Debt{}, looks: map[*fsm.Watch][]fsm.NeededKey{}}
		g.change.L = &g.mu
		c.groups = append(c.groups, g)
		m.Groups[g.id] = &slots.Group{ID: g.id, Members: []string{g.leader.id}, Leader: g.leader.id}
	}
	for s := range m.Slots {
		m.Slots[s] = uint32(s*groups/hashslot.Count) + 1
	}
	for _, n := range c.nodes {
		n.open()
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.close()
		}
	})
	return c
}

func (c *fakeCluster) node(name string) *fakeNode {
	return &fakeNode{c: c, name: name, id: string(bytes.Repeat([]byte(name), 40)), stopping: make(chan struct{}),
		watched: map[*fsm.Watch][]WatchedPart{}, held: map[uint64]*fsm.Watch{}}
}

// restart puts another process in the place of a node that is closed.
func (c *fakeCluster) restart(i int) *fakeNode {
	n := c.node(c.nodes[i].name)
	c.nodes[i] = n
	n.open()
	return n
}

func (n *fakeNode) open() {
	var err error
	n.mux, err = peer.Open(peer.Options{Addr: n.name + ":17001", NodeID: n.id, ClusterID: func() string { return "x" }, Network: n.c.net.Host(n.name)})
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.l = New(n, Options{Machine: fsm.Options{Databases: 4}})
	n.l.Offer()
	n.mux.OnDown(func(id string) { n.Spawn(func() { n.l.Lost(id) }) })
}

func (n *fakeNode) close() {
	n.mu.Lock()
	dead := n.dead
	n.dead = true
	n.mu.Unlock()
	if dead {
		return
	}
	close(n.stopping)
	for _, g := range n.c.groups {
		g.mu.Lock()
		g.change.Broadcast()
		g.mu.Unlock()
	}
	n.mux.Close()
	n.wg.Wait()
}

func (n *fakeNode) isDead() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dead
}

func (n *fakeNode) ID() string                { return n.id }
func (n *fakeNode) Map() *slots.Map           { return n.c.m.Load() }
func (n *fakeNode) Mux() *peer.Mux            { return n.mux }
func (n *fakeNode) Stopping() <-chan struct{} { return n.stopping }
func (n *fakeNode) Subscribe(uint32) error    { return nil }

func (n *fakeNode) Spawn(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dead {
		return false
	}
	if n.holding {
		n.heldBack = append(n.heldBack, f)
	} else {
		n.wg.Go(f)
	}
	return true
}

// holdBack has no goroutine of the node begin until letGo.
func (n *fakeNode) holdBack() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holding = true
}

// letGo has the goroutines begin that were held back, the last one first.
func (n *fakeNode) letGo() {
	n.mu.Lock()
	held := n.heldBack
	n.heldBack, n.holding = nil, false
	n.mu.Unlock()
	for _, f := range slices.Backward(held) {
		n.Spawn(f)
		synctest.Wait()
	}
}

func (n *fakeNode) Led(group uint32) Group {
	if n.c.m.Load().Groups[group] == nil {
		return nil
	}
	if g := n.c.groups[group-1]; !n.isDead() && g.leads(n) {
		return led{g, n}
	}
	return nil
}

func (n *fakeNode) Leader(group uint32) *slots.Node {
	if n.c.m.Load().Groups[group] == nil {
		return nil
	}
	g := n.c.groups[group-1]
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader == n || g.leader == nil {
		return nil
	}
	return n.c.m.Load().Nodes[g.leader.id]
}

func (n *fakeNode) Shard(group uint32) Shard { return fakeShard{n.c.groups[group-1], n} }

func (n *fakeNode) Watched(w *fsm.Watch) []WatchedPart {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.watched[w]
}

func (n *fakeNode) HeldWatch(_ string, number uint64) *fsm.Watch {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held[number]
}

// watch has a session of the node watch a key.
func (n *fakeNode) watch(w *fsm.Watch, key string) {
	g := n.c.groups[n.c.m.Load().Slots[hashslot.Of([]byte(key))]-1]
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.usable(needed(key)) {
		g.change.Wait()
	}
	at := g.leader
	at.mu.Lock()
	defer at.mu.Unlock()
	if n != at {
		n.mu.Lock()
		defer n.mu.Unlock()
	}
	for i, p := range n.watched[w] {
		if p.Group == g.id {
			g.m.Waiting.Watch(at.held[p.Number], 0, []byte(key), now())
			n.watched[w][i].Keys = append(p.Keys, fsm.NeededKey{Key: []byte(key)})
			return
		}
	}
	here := &fsm.Watch{}
	g.m.Waiting.Watch(here, 0, []byte(key), now())
	n.parts++
	number := n.parts<<8 | uint64(n.name[0])
	at.held[number] = here
	n.watched[w] = append(n.watched[w], WatchedPart{Group: g.id, Node: at.id, Number: number, Keys: []fsm.NeededKey{{Key: []byte(key)}}})
}

func now() int64 { return time.Now().UnixMilli() }

type fakeShard struct {
	*fakeGroup
	from *fakeNode
}

// led is a group at the node that leads it.
type led struct {
	*fakeGroup
	at *fakeNode
}

func (g *fakeGroup) fails() bool { return g.flaky != nil && g.flaky() }

// deposed reports whether a call must fail with store.ErrNotLeader. The caller holds the lock.
func (g led) deposed() bool { return g.leader != g.at || g.fails() }

func (g *fakeGroup) leads(n *fakeNode) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leader == n
}

// set changes one of the group's conditions while it runs.
func (g *fakeGroup) set(condition *bool, on bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	*condition = on
}

// excludes reports whether the lock on all keys keeps a transaction out.
func (c *fakeCluster) excludes(tx fsm.Across) bool {
	held := c.held.Load()
	return held != 0 && held != tx.Held
}

// lead has another node lead.
func (g *fakeGroup) lead(n *fakeNode) {
	g.mu.Lock()
	g.leader = n
	g.m.Waiting.BreakWatches()
	g.looked()
	g.change.Broadcast()
	g.mu.Unlock()
	if n != nil {
		n.l.Recover(g.id)
	}
}

// move has another group serve slots, when none of their keys is lent.
func (c *fakeCluster) move(first, last uint16, to *fakeGroup) {
	slots := &fsm.SlotSet{}
	slots.Add(first, last)
	for _, g := range c.groups {
		if g == to {
			continue
		}
		g.mu.Lock()
		g.moving = slots
		g.change.Broadcast()
		for slices.ContainsFunc(slices.Collect(maps.Values(g.loans)), func(l *fakeLoan) bool {
			return slices.ContainsFunc(l.keys, func(k fsm.NeededKey) bool { return slots.Has(hashslot.Of(k.Key)) })
		}) {
			g.change.Wait()
		}
		g.m.Waiting.BreakWatches()
		g.looked()
		var keys []fsm.HeldKey
		m := c.m.Load().Clone()
		for s := int(first); s <= int(last); s++ {
			if m.Slots[s] != g.id {
				continue
			}
			m.Slots[s] = to.id
			for db := range 4 {
				for i := range g.m.Keyspace().DB(db).Slot(uint16(s)).Len() {
					keys = append(keys, fsm.HeldKey{DB: db, Key: []byte(g.m.Keyspace().DB(db).Slot(uint16(s)).At(i).Key())})
				}
			}
		}
		for i, k := range keys {
			keys[i] = g.get(k.DB, k.Key)
			g.put(fsm.HeldKey{DB: k.DB, Key: k.Key})
		}
		g.mu.Unlock()
		to.mu.Lock()
		for _, k := range keys {
			to.put(k)
		}
		c.m.Store(m)
		to.mu.Unlock()
		g.mu.Lock()
		g.moving = nil
		g.mu.Unlock()
	}
}

// serves reports whether the group serves all keys.
func (g *fakeGroup) serves(keys []fsm.NeededKey) bool {
	m := g.c.m.Load()
	return !slices.ContainsFunc(keys, func(k fsm.NeededKey) bool {
		s := hashslot.Of(k.Key)
		return m.Slots[s] != g.id || g.moving != nil && g.moving.Has(s)
	})
}

// usable reports whether keys are free for a use, but for loans to some nodes.
func (g *fakeGroup) usable(keys []fsm.NeededKey, but ...string) bool {
	for _, l := range g.loans {
		if !slices.Contains(but, l.Tx.Node) && conflict(l.keys, keys) {
			return false
		}
	}
	return true
}

func conflict(a, b []fsm.NeededKey) bool {
	for _, x := range a {
		for _, y := range b {
			if x.DB == y.DB && bytes.Equal(x.Key, y.Key) && (x.Writes || y.Writes) {
				return true
			}
		}
	}
	return false
}

// take waits for the turn of a use, first come first served; if only isn't nil, only for loans to these nodes. The lock is held.
func (g *fakeGroup) take(at *fakeNode, ctx context.Context, keys []fsm.NeededKey, only []string) error {
	t := &fakeTurn{keys}
	g.queue = append(g.queue, t)
	defer func() {
		g.queue = slices.DeleteFunc(g.queue, func(o *fakeTurn) bool { return o == t })
		g.change.Broadcast()
	}()
	stop := context.AfterFunc(ctx, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.change.Broadcast()
	})
	defer stop()
	for {
		first := true
		for _, o := range g.queue {
			if o == t {
				break
			}
			first = first && !conflict(o.keys, keys)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case g.leader != at || at.isDead():
			return store.ErrNotLeader
		case !g.serves(keys):
			return store.ErrUnserved
		case first && g.usable(keys):
			return nil
		case only != nil && (!first || !g.usable(keys, only...)):
			return store.ErrLent
		}
		g.change.Wait()
	}
}

// entry applies a step.
func (g *fakeGroup) entry(op fsm.Op, reply *resp.Writer, client int64) {
	g.index++
	u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: reply, Client: client}
	data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, fsm.Header{Rules: rules.Newest, Time: now(), Seed: g.index}), u, 0, now(), g.index-1)
	if err := g.m.Apply(g.index, data, []*fsm.Unit{u}); err != nil {
		g.c.t.Error(err)
	}
	g.looked()
}

// looked calls those whose looks have come to nothing.
func (g *fakeGroup) looked() {
	g.m.Waiting.Claim(now(), 1) // All waiters are remote, so this only calls them.
	for w := range g.looks {
		if w.Touched != nil && !g.m.Waiting.WatchHolds(w, now()) {
			delete(g.looks, w)
			w.Touched()
		}
	}
}

func command(words ...string) fsm.Op {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	for _, c := range fsm.Commands() {
		if bytes.EqualFold([]byte(c.Name), args[0]) {
			for _, sub := range c.Sub {
				if bytes.EqualFold([]byte(sub.Name), args[1]) {
					return fsm.Op{Cmd: sub, Args: args, Slot: -1}
				}
			}
			return fsm.Op{Cmd: c.For(args), Args: args, Slot: -1}
		}
	}
	panic(words[0])
}

func (g *fakeGroup) get(db int, key []byte) fsm.HeldKey {
	h := fsm.HeldKey{DB: db, Key: key}
	w := &resp.Writer{Proto: 2}
	op := command("DUMP", string(key))
	op.DB = db
	g.entry(op, w, 0)
	if w.Buf[1] != '-' {
		h.Value = w.Buf[bytes.IndexByte(w.Buf, '\n')+1 : len(w.Buf)-2]
	}
	if e := g.m.Keyspace().DB(db).Find(hashslot.Of(key), key); e != nil {
		h.ExpireAt = e.ExpireAt()
	}
	return h
}

// show is get for a transaction: of a key whose value it doesn't need it gets another one.
func (g *fakeGroup) show(k *fsm.NeededKey) fsm.HeldKey {
	h := g.get(k.DB, k.Key)
	if k.NoValue && h.Value != nil {
		v := keyspace.NewString([]byte("some value"))
		h.Value = rdb.AppendWholeDump(nil, &v)
	}
	return h
}

func (g *fakeGroup) put(h fsm.HeldKey) {
	op := command("DEL", string(h.Key))
	if h.Value != nil {
		op = command("RESTORE", string(h.Key), "0", string(h.Value), "REPLACE")
		if h.ExpireAt != 0 {
			op = command("RESTORE", string(h.Key), itoa(h.ExpireAt), string(h.Value), "REPLACE", "ABSTTL")
		}
	}
	op.DB = h.DB
	g.entry(op, &resp.Writer{Proto: 2, Discard: true}, 0)
}

func (g led) LendNow(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int) (fsm.Loan, store.Large, error) {
	g.mu.Lock()
	if g.earlier {
		g.c.t.Error("an earlier release is asked what it doesn't know")
	}
	for i, k := range keys {
		if n := len(g.get(k.DB, k.Key).Value); n > most && !k.NoValue {
			g.mu.Unlock()
			return fsm.Loan{}, store.Large{Bytes: n, Key: i}, nil
		}
	}
	g.mu.Unlock()
	loan, err := g.lend(ctx, tx, keys, watch, []string{tx.Node})
	return loan, store.Large{}, err
}

func (g led) Lend(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch) (fsm.Loan, error) {
	return g.lend(ctx, tx, keys, watch, nil)
}

func (g led) lend(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, only []string) (fsm.Loan, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.c.excludes(tx) {
		return fsm.Loan{}, store.ErrAllKeysLocked
	}
	if g.paused {
		g.rejections++
		return fsm.Loan{}, store.ErrUnserved
	}
	if err := g.take(g.at, ctx, keys, only); err != nil {
		return fsm.Loan{}, err
	}
	if watch != nil && !g.m.Waiting.WatchHolds(watch, now()) {
		return fsm.Loan{}, store.ErrWatched
	}
	loan := fsm.Loan{Group: g.id}
	for _, k := range keys {
		loan.Keys = append(loan.Keys, g.show(&k))
	}
	g.index++
	loan.Number = g.index
	g.lends++
	g.loans[tx.ID] = &fakeLoan{fsm.OpenLoan{Tx: tx, Number: loan.Number}, keys, time.Now()}
	g.at.l.Recover(g.id)
	if g.lost != nil && g.lost() {
		return fsm.Loan{}, store.ErrUncertain
	}
	return loan, nil
}

func (g led) TakeBack(id string, number uint64, changed []fsm.HeldKey) error {
	if g.stalled != nil {
		<-g.stalled
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deposed() {
		return store.ErrNotLeader
	}
	g.unlocks++
	l := g.loans[id]
	if l == nil {
		return nil
	}
	delete(g.loans, id)
	if l.Number == number {
		for _, h := range changed {
			g.put(h)
		}
	}
	g.change.Broadcast()
	if g.lost != nil && g.lost() {
		return store.ErrUncertain
	}
	return nil
}

func (s fakeShard) Do(u *fsm.Unit) error {
	time.Sleep(s.slow)
	s.mu.Lock()
	at, resent := s.leader, s.resent && u.Borrowed() != nil
	s.resent = s.resent && !resent
	s.mu.Unlock()
	if at == nil || s.from.isDead() || u.Borrowed() != nil && s.fails() {
		return store.ErrNotLeader
	}
	if resent {
		if err := s.do(at, u); err != nil {
			return err
		}
		u.Reply.Buf = nil
	}
	return s.do(at, u)
}

func (g *fakeGroup) do(at *fakeNode, u *fsm.Unit) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, ops := u.Borrowed(), slices.Clone(u.Ops)
	var keys []fsm.NeededKey
	for i := range ops {
		ops[i].Borrowed, ops[i].Watch = nil, nil
		for _, k := range ops[i].NeededKeys(4) {
			if b == nil || !slices.ContainsFunc(b.Loans, func(l fsm.Loan) bool {
				return slices.ContainsFunc(l.Keys, func(h fsm.HeldKey) bool { return h.DB == k.DB && bytes.Equal(h.Key, k.Key) })
			}) {
				keys = append(keys, k)
			}
		}
	}
	var only []string
	if b != nil && b.Now {
		only = []string{}
	}
	if err := g.take(at, context.Background(), keys, only); err == store.ErrUnserved && b != nil {
		b.Outcome = fsm.TxOver
		if _, known := g.ran[b.Tx.ID]; !known {
			g.ran[b.Tx.ID] = false
			b.Outcome = fsm.TxUnserved
		}
		return nil
	} else if err != nil {
		return err
	}
	if b == nil {
		g.entry(ops[0], u.Reply, u.Client)
	} else {
		if _, known := g.ran[b.Tx.ID]; known {
			b.Outcome = fsm.TxOver
			return nil
		}
		if g.backlog {
			g.rejections++
			g.ran[b.Tx.ID], b.Outcome = false, fsm.TxAgain
			return nil
		}
		if g.full && len(ops) == 1 {
			g.ran[b.Tx.ID], b.Outcome, u.Ops[0].Result.Status = false, fsm.TxRan, fsm.Refused
			u.Reply.Error(errFull)
			return nil
		}
		if w := u.Ops[0].Watch; w != nil {
			at.mu.Lock()
			broken := false
			for _, p := range append(at.watched[w], g.c.partsOf(w)...) {
				broken = broken || p.Group == g.id && !g.m.Waiting.WatchHolds(at.held[p.Number], now())
			}
			at.mu.Unlock()
			if broken {
				g.ran[b.Tx.ID] = false
				b.Outcome = fsm.TxChanged
				return nil
			}
		}
		before := map[string][]byte{}
		for _, l := range b.Loans {
			for _, h := range l.Keys {
				g.put(h)
				before[itoa(int64(h.DB))+string(h.Key)] = h.Value
			}
		}
		g.runAll(u, ops)
		g.ran[b.Tx.ID], b.Outcome = true, fsm.TxRan
		g.debts[b.Tx.ID] = map[uint32]*fsm.Debt{}
		for _, l := range b.Loans {
			d := &fsm.Debt{Tx: b.Tx, Lender: l.Group, Number: l.Number}
			for _, h := range l.Keys {
				if after := g.get(h.DB, h.Key); !bytes.Equal(after.Value, before[itoa(int64(h.DB))+string(h.Key)]) {
					d.Changed = append(d.Changed, after)
				}
				g.put(fsm.HeldKey{DB: h.DB, Key: h.Key})
			}
			g.debts[b.Tx.ID][l.Group] = d
		}
		at.l.Recover(g.id)
	}
	if g.lost != nil && g.lost() {
		return store.ErrUncertain
	}
	return nil
}

// runAll runs the steps of a unit, which may be of several clients.
func (g *fakeGroup) runAll(u *fsm.Unit, ops []fsm.Op) {
	if len(ops) == 1 {
		g.entry(ops[0], u.Reply, u.Client)
		return
	}
	var packed []byte
	for i, op := range ops {
		w, outcome := &resp.Writer{Proto: 2}, fsm.TxRan
		if i > 0 && g.fails() {
			outcome = fsm.TxAgain
		} else {
			g.entry(op, w, 0)
		}
		packed = wire.AppendBytes(appendNumber(append(packed, byte(outcome)), uint64(w.Errors)), w.Buf)
	}
	if !u.TakeReplies(packed) {
		g.c.t.Error("the unit isn't one of several clients")
	}
}

// partsOf returns the parts of a watch, whichever node's session has it.
func (c *fakeCluster) partsOf(w *fsm.Watch) []WatchedPart {
	for _, n := range c.nodes {
		if parts := n.watched[w]; parts != nil {
			return parts
		}
	}
	return nil
}

func (g led) Ticks() (uint64, error) {
	if !g.leads(g.at) || g.fails() {
		return 0, store.ErrNotLeader
	}
	return 1, nil
}

func (g led) Outcome(tx fsm.Across, lender uint32) (uint64, []fsm.HeldKey, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deposed() {
		return 0, nil, store.ErrNotLeader
	}
	g.inquiries++
	if d := g.debts[tx.ID][lender]; d != nil {
		return d.Number, d.Changed, nil
	}
	if _, known := g.ran[tx.ID]; !known {
		g.ran[tx.ID] = false
	}
	return 0, nil, nil
}

func (g led) Paid(id string, lender uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.forgetful > 0 {
		g.forgetful--
		return
	}
	delete(g.debts[id], lender)
}

func (g led) Debts() (debts []store.Debt) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, of := range g.debts {
		for _, d := range of {
			debts = append(debts, store.Debt{Debt: *d})
		}
	}
	return debts
}

func (g led) Loans() (loans []store.OpenLoan) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.loans {
		loans = append(loans, store.OpenLoan{OpenLoan: l.OpenLoan, Age: time.Since(l.at)})
	}
	return loans
}

func (g led) Look(w *fsm.Watch, keys []fsm.NeededKey) (values []fsm.HeldKey, ok bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deposed() {
		return nil, false, store.ErrNotLeader
	}
	if !g.serves(keys) {
		return nil, false, store.ErrUnserved
	}
	if !g.usable(keys) {
		return nil, false, nil
	}
	for _, k := range keys {
		values = append(values, g.show(&k))
		g.m.Waiting.Watch(w, k.DB, k.Key, now())
	}
	if g.looks[w] = keys; w.Place != nil {
		g.m.Waiting.LineUp(w)
		g.looked()
	}
	return values, true, nil
}

func (g led) Ask(w *fsm.Watch, keys []fsm.NeededKey, questions []fsm.Op, proto int) (values []fsm.HeldKey, answers [][]byte, ok bool, err error) {
	if values, ok, err = g.Look(w, keys); ok {
		g.mu.Lock()
		defer g.mu.Unlock()
		answers, ok = g.m.KeyLoans.Answer(questions, proto, now(), 1)
	}
	return values, answers, ok, err
}

func (g led) Unchanged(w *fsm.Watch) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deposed() {
		return false, store.ErrNotLeader
	}
	return g.m.Waiting.WatchHolds(w, now()) && g.usable(g.looks[w]), nil
}

func (g led) Unwatch(w *fsm.Watch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.looks, w)
	g.m.Waiting.Unwatch(w)
	g.looked()
}
