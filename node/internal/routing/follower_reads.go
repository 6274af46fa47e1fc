package routing

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Reads serves reads from followers (this file) and commands without a key (keyless_commands.go). A
// follower first catches up with its leader, so that it can take reads off the leader without
// returning stale data.
type Reads struct {
	n         *core.Core
	leaders   *core.Leaders
	forwarder *forward.Forwarder
	router    readsRouter
	health    readsHealth
	shard     readsShard

	fresh     sync.Map // A *FollowerReads for each shard.
	lostParts lostParts
	readers   readers
}

// The methods of other parts that Reads calls.
type (
	readsRouter interface {
		Led() []*store.Group
		route(slot int, tls bool, wait time.Duration) (*store.Group, string)
	}
	readsHealth interface {
		GroupDownReply(m *slots.Map, mg *slots.Group, what string) string
	}
	readsShard interface { // The shards of this node's primary.
		Followed() []*store.Group
		toFollow() []uint32
	}
)

// NewReads returns the Reads of a node.
func NewReads(n *core.Core, leaders *core.Leaders,
	forwarder *forward.Forwarder, router readsRouter, health readsHealth,
	shard readsShard) Reads {
	return Reads{n: n, leaders: leaders, forwarder: forwarder, router: router,
		health: health, shard: shard}
}

// RegisterServices registers this part's handlers on the peer port.
func (rd *Reads) RegisterServices() {
	if rd.n.ClusterMode() {
		rd.n.Mux.Handle(core.SvcCommitted, rd.serveCommitted)
		rd.n.Mux.HandleInline(core.SvcReaders, rd.serveReaders)
	}
}

// Followers serve linearizable reads by asking the leader for its read index, called a mark (see
// store/readindex.go), and applying the log up to it. The request consists of the shard's number
// and, from rules.FollowerConfirms on, a store.View: a fingerprint of the term, leader and voters
// that the follower knows. If the leader's is the same, the follower confirms the leadership with a
// majority while it waits for the mark, which saves a round trip.

const markSize = 32

var errMark = errors.New("malformed mark")

func appendMark(b []byte, m store.Mark) []byte {
	for _, n := range []uint64{m.Index, m.Entry, m.Term, uint64(m.Time)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func readMark(b []byte) store.Mark {
	return store.Mark{Index: binary.BigEndian.Uint64(b), Entry: binary.BigEndian.Uint64(b[8:]), Term: binary.BigEndian.Uint64(b[16:]),
		Time: int64(binary.BigEndian.Uint64(b[24:]))}
}

// LeaseDuration returns how long a leader may serve reads without contacting a majority. It is zero
// at feature levels without leases.
func (rd *Reads) LeaseDuration() time.Duration {
	if rd.n.Options.Lease == nil || !rd.n.Level().Has(rules.ReadLease) {
		return 0
	}
	return rd.n.Options.Lease()
}

// FollowerReads serves linearizable reads from the local replica of a shard that another node
// leads. It supports no other operations. READONLY clients get it if replica reads are configured
// to be linearizable.
type FollowerReads struct {
	replicaReads
	n       *core.Core
	leaders *core.Leaders
	group   uint32
}

// FollowerReplica returns the linearizable reader for a slot, or nil if there is no local replica.
func (rd *Reads) FollowerReplica(slot int) *FollowerReads {
	g := rd.n.GroupOfSlot(slot)
	if g == nil {
		return nil
	}
	return rd.followerReadsOf(g.ID())
}

func (rd *Reads) followerReadsOf(group uint32) *FollowerReads {
	if f, ok := rd.fresh.Load(group); ok {
		return f.(*FollowerReads)
	}
	f, _ := rd.fresh.LoadOrStore(group, &FollowerReads{n: rd.n, leaders: rd.leaders, group: group})
	return f.(*FollowerReads)
}

// Do implements transport.Group.
func (f *FollowerReads) Do(u *fsm.Unit) error {
	if u.Writes() {
		return store.ErrNotLeader
	}
	g, now, err := f.catchUp()
	if err != nil {
		return err
	}
	return g.DoLinearizable(u, now)
}

// catchUp waits until the replica has all writes acknowledged before the call. now is the leader's
// time.
func (f *FollowerReads) catchUp() (g *store.Group, now int64, err error) {
	if g = f.n.Groups()[f.group]; g == nil {
		return nil, 0, store.ErrNoQuorum
	}
	mark, err := g.FetchMark(f.ask)
	if err != nil {
		// The request had no side effects, so the outcome is certain.
		return nil, 0, store.ErrNoQuorum
	}
	if err := g.Reach(mark, core.RedirectWait); err != nil {
		return nil, 0, store.ErrNoQuorum
	}
	g.Startup.Whole()
	return g, mark.Time, nil
}

// AwaitSync returns when a newly opened replica has caught up or is closed. A new replica has no
// other way to know that it has the shard's data. The goal stays fixed, so that a lagging replica
// reaches it.
func (rd *Reads) AwaitSync(g *store.Group) {
	var goal store.Mark
	for rd.n.Sleep(context.Background(), syncPoll) && rd.n.Groups()[g.ID()] == g && !g.Startup.Synced() {
		if leader, _ := g.Leader(); leader == "" || leader == g.Self() {
			continue
		}
		if goal.Term != g.Status().Term {
			goal, _ = g.FetchMark(rd.followerReadsOf(g.ID()).ask) // It is zero after an error.
		}
		if goal.Term != 0 && g.Reach(goal, syncPoll) == nil {
			g.Startup.Whole()
		}
	}
}

const syncPoll = 50 * time.Millisecond

// Refresh makes the local replica apply all writes acknowledged before the call, if another node
// leads and responds. In plain mode, what a client has seen on one node must be visible on every
// other.
func (rd *Reads) Refresh() {
	f := rd.forwarder.Group()
	if f == nil || f.Here() != nil {
		return
	}
	if to := f.Leader(); to == nil || !rd.n.Mux.Up(to.ID) {
		return
	}
	if fresh := rd.FollowerReplica(0); fresh != nil {
		_, _, _ = fresh.catchUp() // Without a response, use the local state.
	}
}

// Recent returns the local replicas of the shards of this node's primary, after they have caught
// up. A node with the replica role answers commands such as SCAN and DBSIZE from them. A replica
// whose leader is down or unresponsive is returned as it is.
func (rd *Reads) Recent() []*store.Group {
	all := rd.shard.Followed()
	var wait sync.WaitGroup
	for _, g := range all {
		wait.Go(func() { rd.catchUp(g) })
	}
	wait.Wait()
	return all
}

// catchUp makes the local replica apply all writes acknowledged before the call, if another node
// leads and responds.
func (rd *Reads) catchUp(g *store.Group) {
	if leader, _ := g.Leader(); leader != g.Self() && rd.n.Mux.Up(slots.NodeOf(leader)) {
		_, _, _ = rd.followerReadsOf(g.ID()).catchUp()
	}
}

// ask requests the leader's read index.
func (f *FollowerReads) ask(view store.View) (m store.Mark, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), core.RedirectWait)
	defer cancel()
	req := binary.BigEndian.AppendUint32(make([]byte, 0, 12), f.group)
	if f.n.Level().Has(rules.FollowerConfirms) {
		req = binary.BigEndian.AppendUint64(req, uint64(view))
	}
	b, err := f.leaders.SendToLeader(ctx, f.group, core.SvcMark, req)
	if err != nil {
		return m, err
	}
	if len(b) != markSize {
		return m, errMark
	}
	return readMark(b), nil
}

// serveMark implements core.SvcMark.
func (rd *Reads) serveMark(_ context.Context, _ string, req []byte) ([]byte, error) {
	var view store.View
	if len(req) == 12 {
		view = store.View(binary.BigEndian.Uint64(req[4:]))
	} else if len(req) != 4 {
		return nil, errors.New("malformed read index request")
	}
	g, err := rd.leaders.LedGroup(binary.BigEndian.Uint32(req))
	if err != nil {
		return nil, err
	}
	m, err := g.MarkFor(view)
	if err != nil {
		return nil, err
	}
	return appendMark(nil, m), nil
}

// DoStale implements transport.Group.
func (f *FollowerReads) DoStale(u *fsm.Unit) error { return f.Do(u) }

// Watch implements transport.Group. Only the leader can watch keys.
func (f *FollowerReads) Watch(*fsm.Watch, int, [][]byte) error { return store.ErrNotLeader }

// Unwatch implements transport.Group.
func (f *FollowerReads) Unwatch(*fsm.Watch) {}

// Acked implements transport.Group.
func (f *FollowerReads) Acked(uint64) int { return 0 }

// ReadHere runs a linearizable read on the local replica of a shard, and reports whether it could.
// In plain (non-cluster) mode, a node tries it before forwarding a read to the leader. Unlike
// FollowerReads.Do, it therefore gives up quickly if the replica lags.
func (rd *Reads) ReadHere(group uint32, u *fsm.Unit) bool {
	g := rd.n.Groups()[group]
	if g == nil || g.Lag() > store.MaxLocalLag {
		return false
	}
	mark, err := g.FetchMark(rd.followerReadsOf(group).ask)
	return err == nil && g.ReachSoon(mark) && g.ReadHere(u, mark.Time)
}

// AddLeaderServices adds the requests that this part answers as the leader of a shard.
func (rd *Reads) AddLeaderServices() {
	rd.leaders.AddService(core.SvcMark, rd.serveMark)
}
