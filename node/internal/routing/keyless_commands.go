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
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// What a client finds at a node of a cluster when it names no key: SCAN, KEYS, DBSIZE, RANDOMKEY. It gets everything that it may expect
// there, or an error, and never silently less.
//
// What it expects depends on when it has looked at the slot map. So a node answers for the groups that it leads, and also for those that
// it is to lead while another node does, after a restart for example: a client that hasn't heard of the other one asks here. Both then
// have these keys. The other choice, an error from the node that doesn't lead, would fail whoever asks all masters, for as long as
// quorate-spread-leaders-after lasts.
//
// A group that is led elsewhere is read from the replica here, after it has applied all that was acknowledged.

// Part is a group that clients expect at this node.
type Part struct {
	Group *store.Group  // nil: Copy is to be read
	Stale bool          // Group is a replica that may lag; else this node leads it
	Copy  *Copy         // the replica here, with all that was acknowledged
	Slots []slots.Range // in their order; none: the group of a master without slots
}

// PartsLed returns the groups that this node leads, for commands that write or run scripts. It waits for those that are about to elect
// this node. The problem is an error reply: one of them has no leader.
//
// A master that leads nothing waits for up to redirectWait, because after a short election its own
// group returns to it.
func (rd *Reads) PartsLed() (all []Part, problem string) {
	for arrived, waited := time.Now(), false; ; waited = true {
		all, problem = rd.partsLedNow()
		if len(all) > 0 || problem != "" {
			if waited {
				rd.leaders.MarkFound(ownGroup)
			}
			return all, problem
		}
		// Commands that follow one that has waited in vain do not wait again.
		if rd.n.Map().HomeOf(rd.n.ID()) == nil || time.Since(arrived) > core.RedirectWait || rd.leaders.MarkMissing(ownGroup) > core.RedirectWait {
			return nil, ""
		}
		if !rd.n.Sleep(context.Background(), core.LeaderPoll) {
			return nil, ""
		}
	}
}

// ownGroup is the key under which leaders.missing counts how long this node has led nothing. No
// group has this number.
const ownGroup = ^uint32(0)

// partsLedNow is PartsLed without the wait for this node's own group.
func (rd *Reads) partsLedNow() (all []Part, problem string) {
	return rd.parts(func(m *slots.Map, mg *slots.Group) bool { return rd.leaders.LeaderOf(mg) == rd.n.ID() }, true)
}

// LedGroups returns what Led does, nil if one of the groups has no leader at the moment.
func (rd *Reads) LedGroups() (all []*store.Group) {
	if !rd.n.ClusterMode() {
		return rd.router.Led()
	}
	parts, _ := rd.partsLedNow() // none with a problem
	for _, p := range parts {
		all = append(all, p.Group)
	}
	return all
}

// Parts returns the groups whose keys clients expect at this node, for commands that read. Those among the last groups that this node
// has lost count too, for a walk that was begun before: see LostParts. What a replica in Redis's sense has may lag, unless its reads
// are to be linearizable.
func (rd *Reads) Parts(lost int, linearizable bool) (all []Part, problem string) {
	self := rd.n.Map().Nodes[rd.n.ID()]
	if self != nil && self.Of != "" {
		lost = 0 // its master's groups are expected here anyway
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

// parts returns the groups that this node leads, and of those with slots also the ones that are expected.
func (rd *Reads) parts(expected func(*slots.Map, *slots.Group) bool, led bool) (all []Part, problem string) {
	if problem = rd.n.Refusal(); problem != "" {
		return nil, problem
	}
	m, groups := rd.n.Map(), rd.n.Groups()
	if m.Cluster == "" && rd.n.AdvertisedCluster() != "" {
		return nil, core.ErrLoading // it has yet to read its map
	}
	var idle []Part // without slots, for functions and scripts without keys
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
			return nil, core.ErrLoading // the replica is about to be made
		default:
			all = append(all, Part{Copy: &Copy{rd.followerReadsOf(id)}, Slots: ranges})
		}
	}
	sortParts(all)
	return append(all, idle...), ""
}

// PartsFollowed returns the groups of this node's master, if it is a replica. linearizable is as for Parts.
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

// SlotReplica returns this node's replica of the group that serves a slot, with all that was acknowledged, if clients expect the slot
// here; else nil. The problem is an error reply: the group has no leader, or the replica is about to be made.
func (rd *Reads) SlotReplica(slot int) (g *store.Group, problem string) {
	m := rd.n.Map()
	mg, self := m.Serving(slot), m.Nodes[rd.n.ID()]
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
		rd.catchUp(g) // as a replica in Redis's sense it may lag
	default:
		if _, _, err := rd.followerReadsOf(mg.ID).catchUp(); err != nil {
			return nil, rd.health.GroupDownReply(m, mg, "this slot")
		}
	}
	return g, ""
}

// Shown returns this node's replicas of the groups whose keys clients expect here, for figures: they are as recent as can be had soon.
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

// Copy is Fresh for commands that look at all keys. One of these may have expired by the leader's clock and not yet by the log: that
// is soon over, as the leader deletes what has expired, while for a single key the client is better sent to the leader.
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

// lostParts remembers which groups this node has led and leads no more. The zero value works; safe for concurrent use.
type lostParts struct {
	mu     sync.Mutex
	count  int
	groups []uint32 // the last ones, oldest first

	withSlots atomic.Int64 // when the last group with slots was lost, in Unix ns
}

// lostRemembered is how many losses are remembered. A node has rarely more while a client walks through its keys.
const lostRemembered = 127

func (l *lostParts) add(group uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	if l.groups = append(l.groups, group); len(l.groups) > lostRemembered {
		l.groups = slices.Delete(l.groups, 0, 1)
	}
}

// latest returns the groups of the last losses.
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

// LostParts counts the times that this node has ceased to lead a group. A client that walks through the keys (SCAN) goes on here with
// what it has begun: the cursor has this number from the beginning of the walk.
func (rd *Reads) LostParts() int { return rd.lostParts.times() }

// NoteLeadershipLost notes that this node no longer answers for a group's keys.
func (rd *Reads) NoteLeadershipLost(group uint32) {
	rd.lostParts.add(group)
	if len(rd.n.Map().RangesOf(group)) > 0 {
		rd.lostParts.withSlots.Store(time.Now().UnixNano())
	}
}

// LedSlotsUntil returns when this node last lost the leadership of a group with slots, or the start
// of the Unix epoch if it never has.
func (rd *Reads) LedSlotsUntil() time.Time { return time.Unix(0, rd.lostParts.withSlots.Load()) }
