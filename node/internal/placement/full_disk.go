package placement

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A leader with a full disk rejects writes even if other nodes have space. Such a node therefore
// transfers its leaderships to replicas with free space, and gets none back until it has space
// again. Each node sends its disk state in its redundancyReport and learns the others' from the
// response. If fewer than a majority of a group's voters have space, the leader also rejects
// writes, because they could not be committed.

// room tracks which nodes have full disks.
type room struct {
	own atomic.Int32 // The store.Shortage of the local disk.
	// By node, from the control leader. Copy on write.
	others atomic.Pointer[map[string]store.Shortage]

	since atomic.Int64 // When the local disk filled up, in monotonic ns.

	enough time.Time            // When space became free again. Owned by RedundancyLoop.
	shed   map[uint32]time.Time // Last transfer of each group. Owned by the reconcile loop.
}

// learn stores the disk states from the control leader. If whole is set, disks lists all full
// disks. Otherwise, the leader runs an older release and omits the nodes that it has not heard from
// yet, so their earlier entries are kept. Only RedundancyLoop calls it.
func (r *room) learn(disks map[string]store.Shortage, whole bool) {
	all := map[string]store.Shortage{}
	if before := r.others.Load(); before != nil && !whole {
		maps.Copy(all, *before)
	}
	maps.Copy(all, disks)
	r.others.Store(&all)
}

const (
	// roomFor is how long space must stay free before the node may lead again. The log repeatedly
	// frees and reuses space.
	roomFor = 3 * time.Second
	// shedAgain is the minimum interval between transfers of one group. Older releases return
	// leadership to the preferred node even if its disk is full.
	shedAgain = 5 * time.Second
	// knownAfter is how long peers need to learn that this node's disk is full. Before that, they
	// would return leadership.
	knownAfter = 3 * core.ReconcileInterval
)

// lookForRoom measures and records the state of the local disk. A full disk keeps counting as full
// until it has had ample space for roomFor. If the disk is full, or the next snapshots would not
// fit (LogRoom), it also tries to free space by deleting the damaged log files that repairs have
// kept.
func (h *Health) lookForRoom() store.Shortage {
	if h.n.Disk == nil {
		return store.Enough
	}
	var log any
	if w := h.replicas.SharedLog(); w != nil {
		log = w
	}
	r := &h.room
	s, before := h.n.Disk.UsualShortage(log), store.Shortage(r.own.Load())
	switch {
	case s != store.Enough:
		r.enough = time.Time{}
	case before != store.Enough && !h.n.Disk.Ample():
		r.enough, s = time.Time{}, store.Short
	case before != store.Enough && r.enough.IsZero():
		r.enough, s = time.Now(), store.Short
	case before != store.Enough && time.Since(r.enough) < roomFor:
		s = store.Short
	}
	if before == store.Enough && s != store.Enough {
		r.since.Store(monotonic.Now())
	}
	r.own.Store(int32(s))
	if s != store.Enough || h.n.Disk.LogRoom() < 0 {
		h.replicas.DeleteDamaged()
	}
	return s
}

// shortage returns the last known disk state of a node.
func (h *Health) shortage(id string) store.Shortage {
	if id == h.n.ID() {
		return store.Shortage(h.room.own.Load())
	}
	if others := h.room.others.Load(); others != nil {
		return (*others)[id]
	}
	return store.Enough
}

// DiskFull reports whether a node's disk is full, in which case it should not lead.
func (h *Health) DiskFull(id string) bool { return h.shortage(id) != store.Enough }

// lacksRoom reports whether a node's disk is full while the local disk is not. This node then keeps
// the shards that the other should lead. If both are full, it does not matter which one leads.
func (h *Health) lacksRoom(id string) bool { return h.DiskFull(id) && !h.DiskFull(h.n.ID()) }

// TransferIfDiskFull transfers this node's leaderships if its disk is full. It also tells each
// shard that this node leads whether a majority has free space.
func (h *Health) TransferIfDiskFull(ctx context.Context, m *slots.Map) {
	for _, g := range h.n.Groups() {
		if g.Serving() != 0 {
			g.Limit(h.majorityShortage(g.Replica))
			h.shed(ctx, m, g.Replica)
		}
	}
	if c := h.n.Control(); c != nil && c.Serving() != 0 {
		h.shed(ctx, m, c)
	}
}

// majorityShortage returns the disk state that limits a group's writes. It forms a majority from
// the reachable voters with the most space, and returns the worst state among them. If no majority
// is reachable, it returns store.Enough, because disk space is not what blocks writes.
func (h *Health) majorityShortage(r *store.Replica) store.Shortage {
	voters, reached := 0, []store.Shortage{}
	for _, s := range r.Members() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if id := slots.NodeOf(string(s.ID)); id == h.n.ID() || h.n.Mux.Up(id) {
			reached = append(reached, h.shortage(id))
		}
	}
	return majorityShortage(voters, reached)
}

// majorityShortage is like the method, given the number of voters and the states of those reached.
func majorityShortage(voters int, reached []store.Shortage) store.Shortage {
	need := voters/2 + 1
	if len(reached) < need {
		return store.Enough
	}
	slices.Sort(reached)
	return reached[need-1]
}

// shed transfers a group's leadership to a voter with free space if the local disk is full.
func (h *Health) shed(ctx context.Context, m *slots.Map, r *store.Replica) {
	if !h.DiskFull(h.n.ID()) || monotonic.Since(h.room.since.Load()) < knownAfter || time.Since(h.room.shed[r.ID()]) < shedAgain {
		return
	}
	for _, s := range h.successors(m, r) {
		tctx, cancel := context.WithTimeout(ctx, h.n.Allowing(2*time.Second))
		err := r.Transfer(tctx, string(s.ID), string(s.Address))
		cancel()
		if err == nil {
			h.n.Log.Info("transferred leadership because this node's disk is full", "group", r.ID(), "node", s.Address)
			if h.room.shed == nil {
				h.room.shed = map[uint32]time.Time{}
			}
			h.room.shed[r.ID()] = time.Now()
			return
		}
		h.n.Log.Debug("cannot transfer leadership although this node's disk is full", "group", r.ID(), "node", s.Address, "error", err)
	}
}

// successors returns the other voters that could lead a group, those with the fewest leaderships
// first.
func (h *Health) successors(m *slots.Map, r *store.Replica) []raft.Server {
	leads := map[string]int{}
	for _, g := range m.Groups {
		leads[g.Leader]++
	}
	var others []raft.Server
	for _, s := range r.Members() {
		id := slots.NodeOf(string(s.ID))
		if node := m.Nodes[id]; s.Suffrage == raft.Voter && id != h.n.ID() && node != nil && !node.Failed && !node.Witness && !node.Leaving && !h.DiskFull(id) {
			others = append(others, s)
		}
	}
	slices.SortFunc(others, func(a, b raft.Server) int { // Spread this node's load.
		return cmp.Or(cmp.Compare(leads[slots.NodeOf(string(a.ID))], leads[slots.NodeOf(string(b.ID))]), cmp.Compare(a.ID, b.ID))
	})
	return others
}

// learnRoom records the disk states of other nodes.
func (h *Health) learnRoom(disks map[string]store.Shortage, all bool) { h.room.learn(disks, all) }
