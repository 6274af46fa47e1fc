package placement

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A leader whose disk is full refuses writes, although others may have room. So a node with a full disk leads nothing as long
// as another replica with room can take over, and it gets no leadership back before there is room again. Each node reports the
// state of its disk with its redundancyReport, and learns that of the others from the answer. Where fewer than a majority of a
// group's voters have room its leader refuses writes, too: what it accepted would wait for a log that can't store it.

// room is what this node knows about full disks.
type room struct {
	own    atomic.Int32                              // store.Shortage of this node's disk
	others atomic.Pointer[map[string]store.Shortage] // by node, from the answers of the control group's leaders; never changed

	since atomic.Int64 // when this node's disk became full, Unix ms

	enough time.Time            // since when the disk has had room again; of redundancyLoop
	shed   map[uint32]time.Time // when leadership was last given away, by group; of reconcileLoop
}

// learn takes what the leader of the control group knows. Unless that is whole, what was known of other nodes still holds: a new leader of an
// earlier release hasn't heard of all yet. Only redundancyLoop calls it.
func (r *room) learn(disks map[string]store.Shortage, whole bool) {
	all := map[string]store.Shortage{}
	if before := r.others.Load(); before != nil && !whole {
		maps.Copy(all, *before)
	}
	maps.Copy(all, disks)
	r.others.Store(&all)
}

const (
	// roomFor is how long there must be room until the node may lead again. The log gives room back and takes it again.
	roomFor = 3 * time.Second
	// shedAgain is the pause between two times that a node gives the same group away. Nodes of earlier releases return leadership
	// to the preferred node whatever its disk has room for.
	shedAgain = 5 * time.Second
	// knownAfter is how long it takes until the others know that this node's disk is full. Before, they would return what it leads.
	knownAfter = 3 * core.ReconcileInterval
)

// lookForRoom measures what this node's disk has room for.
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
		r.since.Store(time.Now().UnixMilli())
	}
	r.own.Store(int32(s))
	if s != store.Enough || h.n.Disk.LogRoom() < 0 {
		h.replicas.DeleteDamaged()
	}
	return s
}

// shortage returns what a node's disk has room for, as far as this one knows.
func (h *Health) shortage(id string) store.Shortage {
	if id == h.n.ID() {
		return store.Shortage(h.room.own.Load())
	}
	if others := h.room.others.Load(); others != nil {
		return (*others)[id]
	}
	return store.Enough
}

// DiskFull reports whether a node's disk is full: it should lead nothing.
func (h *Health) DiskFull(id string) bool { return h.shortage(id) != store.Enough }

// lacksRoom reports whether a node's disk is full while this node's isn't: then this one keeps what that one should lead. Where
// both are full it makes no difference who leads.
func (h *Health) lacksRoom(id string) bool { return h.DiskFull(id) && !h.DiskFull(h.n.ID()) }

// TransferIfDiskFull gives away what a node with a full disk leads, and notes for the groups that it leads whether a majority has room.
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

// majorityShortage returns what the disks of a majority of a group's voters have room for. Those that can't be reached store
// nothing; without a majority of the others it isn't the disks that keep the group from writing.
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

// majorityShortage returns the shortage of the best majority of so many voters. It is a pure function.
func majorityShortage(voters int, reached []store.Shortage) store.Shortage {
	need := voters/2 + 1
	if len(reached) < need {
		return store.Enough
	}
	slices.Sort(reached)
	return reached[need-1]
}

// shed gives a group to a voter that has room, if this node has none.
func (h *Health) shed(ctx context.Context, m *slots.Map, r *store.Replica) {
	if !h.DiskFull(h.n.ID()) || time.Since(time.UnixMilli(h.room.since.Load())) < knownAfter || time.Since(h.room.shed[r.ID()]) < shedAgain {
		return
	}
	for _, s := range h.successors(m, r) {
		tctx, cancel := context.WithTimeout(ctx, time.Second)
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

// successors returns the other voters of a group that could lead it, first those that lead least.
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
	slices.SortFunc(others, func(a, b raft.Server) int { // the load of this node is shared
		return cmp.Or(cmp.Compare(leads[slots.NodeOf(string(a.ID))], leads[slots.NodeOf(string(b.ID))]), cmp.Compare(a.ID, b.ID))
	})
	return others
}

// learnRoom notes what is short on the disks of other nodes.
func (h *Health) learnRoom(disks map[string]store.Shortage, all bool) { h.room.learn(disks, all) }
