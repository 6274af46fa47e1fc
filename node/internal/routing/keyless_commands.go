package routing

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// In cluster mode, commands without a key, such as SCAN, KEYS, DBSIZE and RANDOMKEY, return either
// all data that a client may expect on the node or an error. They never silently return less.
//
// What a client expects depends on when it read the slot map. A node therefore answers both for the
// shards that it leads and for those whose preferred leader it is, for example after a restart,
// when clients may not know the interim leader. Both nodes then report these keys. Returning an
// error instead would break clients that query all primaries, for as long as
// quorate-spread-leaders-after lasts.
//
// A shard that another node leads is read from the local replica, after it has applied all
// acknowledged writes.

// Part is a shard that clients expect on this node.
type Part struct {
	Group *store.Group  // If nil, read from Copy.
	Stale bool          // Whether Group is a possibly lagging follower instead of the leader.
	Copy  *Copy         // Linearizable access to the local follower.
	Slots []slots.Range // Sorted. Empty for a primary without slots.
}

// PartsLed returns the shards that this node leads, for commands that write or run scripts. It
// waits for shards that are about to elect this node. problem is an error reply if one of them has
// no leader.
//
// If this node is a shard's preferred leader but currently leads nothing, it waits for up to
// core.RedirectWait, because that shard returns to it after a short election.
func (rd *Reads) PartsLed() (all []Part, problem string) {
	for arrived, waited := time.Now(), false; ; waited = true {
		all, problem = rd.partsLedNow()
		if len(all) > 0 || problem != "" {
			if waited {
				rd.leaders.MarkFound(ownGroup)
			}
			return all, problem
		}
		// After one command has timed out, the following ones do not wait again.
		if rd.n.Map().HomeOf(rd.n.ID()) == nil || time.Since(arrived) > core.RedirectWait || rd.leaders.MarkMissing(ownGroup) > core.RedirectWait {
			return nil, ""
		}
		if !rd.n.Sleep(context.Background(), core.LeaderPoll) {
			return nil, ""
		}
	}
}

// ownGroup is the pseudo group ID under which Leaders.MarkMissing measures how long this node has
// led nothing.
const ownGroup = ^uint32(0)

// partsLedNow is PartsLed without the wait for this node's own group.
func (rd *Reads) partsLedNow() (all []Part, problem string) {
	return rd.parts(func(m *slots.Map, mg *slots.Group) bool { return rd.leaders.LeaderOf(mg) == rd.n.ID() }, true)
}

// LedGroups is like Router.Led, but returns nil if one of the shards currently has no leader. A
// snapshot for a Redis replica uses it, and must not omit a shard.
func (rd *Reads) LedGroups() (all []*store.Group) {
	if !rd.n.ClusterMode() {
		return rd.router.Led()
	}
	parts, _ := rd.partsLedNow() // The result is empty on error.
	for _, p := range parts {
		all = append(all, p.Group)
	}
	return all
}

// Parts returns the shards whose keys clients expect on this node, for read commands. lost is the
// number of leaderships that this node has lost since a scan began (see LostParts), and those
// shards are included too. On a node with the replica role (CLUSTER REPLICATE), the data may lag
// unless linearizable is set.
func (rd *Reads) Parts(lost int, linearizable bool) (all []Part, problem string) {
	self := rd.n.Map().Nodes[rd.n.ID()]
	if self != nil && self.Of != "" {
		lost = 0 // Its primary's shards are expected here anyway.
	}
	past := rd.lostParts.latest(lost)
	all, problem = rd.parts(func(m *slots.Map, mg *slots.Group) bool {
		return rd.leaders.LeaderOf(mg) == rd.n.ID() || mg.Preferred == rd.n.ID() || slices.Contains(past, mg.ID)
	}, false)
	if len(all) > 0 || problem != "" {
		return all, problem
	}
	return rd.PartsFollowed(linearizable)
}

// StandbyParts returns all shards if this node is one of slots.Map.Standbys, or anyway. That includes
// the sole primary, whose map is out of date while it hands its shards over.
func (rd *Reads) StandbyParts(anyway bool) (all []Part, problem string) {
	m, self := rd.n.Map(), rd.n.ID()
	if led := m.ByLeader(); !anyway && !standsBy(m, self) && (len(led) != 1 || led[self] == nil) {
		return nil, ""
	}
	return rd.parts(func(*slots.Map, *slots.Group) bool { return true }, false)
}

func standsBy(m *slots.Map, node string) bool { return slices.Contains(m.Standbys(), m.Nodes[node]) }

// parts returns the shards that this node leads, and the expected shards that have slots. An
// expected shard that another node leads is read from the local follower, or omitted if led is set.
func (rd *Reads) parts(expected func(*slots.Map, *slots.Group) bool, led bool) (all []Part, problem string) {
	if problem = rd.n.Refusal(); problem != "" {
		return nil, problem
	}
	m, groups := rd.n.Map(), rd.n.Groups()
	if rd.awaitsMap(m) {
		return nil, core.ErrLoading
	}
	var idle []Part // Shards without slots, for functions and keyless scripts.
	for _, id := range m.GroupIDs() {
		mg, g := m.Groups[id], groups[id]
		serves := g != nil && g.Serving() != 0
		if !serves && !expected(m, mg) {
			continue
		}
		ranges := m.RangesOf(id)
		switch {
		case len(ranges) > 0:
		case serves && mg.Preferred == rd.n.ID():
			idle = append(idle, Part{Group: g})
			continue
		default:
			continue
		}
		if serves {
			all = append(all, Part{Group: g, Slots: ranges})
			continue
		}
		here, redirect := rd.router.route(ranges[0].First, false, core.RedirectWait)
		switch {
		case here != nil:
			all = append(all, Part{Group: here, Slots: ranges})
		case !strings.HasPrefix(redirect, "MOVED "):
			return nil, redirect
		case led:
		case g == nil:
			return nil, core.ErrLoading // The replica is about to be created.
		default:
			all = append(all, Part{Copy: &Copy{rd.followerReadsOf(id)}, Slots: ranges})
		}
	}
	sortParts(all)
	return append(all, idle...), ""
}

// awaitsMap reports whether this node has other nodes, and has yet to load or receive their slot
// map.
func (rd *Reads) awaitsMap(m *slots.Map) bool {
	return m.Cluster == "" && (rd.n.AdvertisedCluster() != "" || len(rd.n.Options.InitialNodes) > 1)
}

// PartsFollowed returns the shards of this node's primary, if it has the replica role. See Parts
// for linearizable.
func (rd *Reads) PartsFollowed(linearizable bool) (all []Part, problem string) {
	m := rd.n.Map()
	groups, self := rd.n.Groups(), m.Nodes[rd.n.ID()]
	for _, id := range rd.shard.toFollow() {
		if groups[id] == nil && awaitsReplica(m.Groups[id], self) {
			return nil, core.ErrLoading
		}
	}
	replicas := rd.shard.Followed()
	if !linearizable {
		replicas = rd.Recent()
	}
	for _, g := range replicas {
		if !linearizable && !g.Startup.Synced() {
			return nil, core.ErrLoading
		}
		p := Part{Group: g, Stale: true, Slots: m.RangesOf(g.ID())}
		if linearizable {
			p.Group, p.Stale, p.Copy = nil, false, &Copy{rd.followerReadsOf(g.ID())}
		}
		if len(p.Slots) > 0 {
			all = append(all, p)
		}
	}
	sortParts(all)
	return all, ""
}

// awaitsReplica reports whether a node that has no replica of a group is about to get one.
func awaitsReplica(mg *slots.Group, n *slots.Node) bool {
	return mg.Preferred == n.ID || mg.Preferred == n.Of || slices.Contains(mg.Members, n.ID)
}

// SlotReplica returns the local replica of a slot's shard after it has caught up, or nil if clients
// do not expect the slot here. problem is an error reply if the shard has no leader or the replica
// is not created yet.
func (rd *Reads) SlotReplica(slot int) (g *store.Group, problem string) {
	m := rd.n.Map()
	mg, self := m.Serving(slot), m.Nodes[rd.n.ID()]
	if rd.awaitsMap(m) {
		return nil, core.ErrLoading
	}
	if mg == nil || self == nil {
		return nil, ""
	}
	g = rd.n.Groups()[mg.ID]
	follows := replicates(m, self, mg)
	switch {
	case g != nil && g.Serving() != 0:
	case rd.leaders.LeaderOf(mg) != self.ID && mg.Preferred != self.ID && !follows:
		return nil, ""
	case g == nil && awaitsReplica(mg, self):
		return nil, core.ErrLoading
	case g == nil:
		return nil, ""
	case follows:
		if rd.catchUp(g); !g.Startup.Synced() { // A node with the replica role may lag.
			return nil, core.ErrLoading
		}
	default:
		if _, _, err := rd.followerReadsOf(mg.ID).catchUp(); err != nil {
			return nil, rd.health.GroupDownReply(m, mg, "this slot")
		}
	}
	return g, ""
}

// Shown returns the local replicas of the shards that clients expect here, for statistics. It
// catches them up if that is quick.
func (rd *Reads) Shown() (all []*store.Group) {
	if !rd.n.ClusterMode() {
		return rd.router.Led()
	}
	m := rd.n.Map()
	self := m.Nodes[rd.n.ID()]
	var wait sync.WaitGroup
	for id, g := range rd.n.Groups() {
		mg := m.Groups[id]
		if mg == nil || self == nil || g.Serving() == 0 && mg.Preferred != self.ID && !replicates(m, self, mg) {
			continue
		}
		all = append(all, g)
		if g.Serving() == 0 {
			wait.Go(func() { rd.catchUp(g) })
		}
	}
	wait.Wait()
	return all
}

func sortParts(all []Part) {
	slices.SortFunc(all, func(a, b Part) int { return cmp.Compare(a.Slots[0].First, b.Slots[0].First) })
}

// Copy is a FollowerReads for commands that visit all keys. A read fails if a key has expired by
// the leader's clock but not yet in the log. Copy retries, because the leader soon deletes the key.
// For a single key, redirecting the client to the leader is better.
type Copy struct{ *FollowerReads }

// DoStale implements transport.Group.
func (c *Copy) DoStale(u *fsm.Unit) error { return c.Do(u) }

// Do implements transport.Group.
func (c *Copy) Do(u *fsm.Unit) error {
	for deadline := time.Now().Add(core.RedirectWait); ; {
		err := c.FollowerReads.Do(u)
		if !errors.Is(err, store.ErrNotLeader) || u.Writes() || time.Now().After(deadline) {
			return err
		}
		if !c.n.Sleep(context.Background(), core.LeaderPoll) {
			return store.ErrClosed
		}
	}
}

// lostParts records the shards whose leadership this node has lost. The zero value is ready to use,
// and it is safe for concurrent use.
type lostParts struct {
	mu     sync.Mutex
	count  int
	groups []uint32 // The most recent losses, oldest first.

	withSlots atomic.Int64 // When the last group with slots was lost, in monotonic ns.
}

// lostRemembered is the number of losses kept. A node rarely has more during one scan.
const lostRemembered = 63

func (l *lostParts) add(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	if l.groups = append(l.groups, group); len(l.groups) > lostRemembered {
		l.groups = slices.Delete(l.groups, 0, 1)
	}
}

// latest returns the shards of the last n losses.
func (l *lostParts) latest(n int) []uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.groups[max(len(l.groups)-n, 0):])
}

// times counts the losses.
func (l *lostParts) times() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// LostParts returns how often this node has lost a leadership. A SCAN cursor stores the value from
// the start of the scan, so that it can continue over the same shards.
func (rd *Reads) LostParts() int { return rd.lostParts.times() }

// NoteLeadershipLost records that this node no longer leads a shard.
func (rd *Reads) NoteLeadershipLost(group uint32) {
	rd.lostParts.add(group)
	if len(rd.n.Map().RangesOf(group)) > 0 {
		rd.lostParts.withSlots.Store(monotonic.Now())
	}
}

// LedSlotsUntil returns when this node last lost the leadership of a group with slots, or a time
// decades ago if it never has. CLUSTER SETSLOT NODE is accepted for a while after that,
// because redis-cli sends it to every node that was a primary when it started.
func (rd *Reads) LedSlotsUntil() time.Time { return monotonic.Time(rd.lostParts.withSlots.Load()) }
