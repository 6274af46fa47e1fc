package store

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/wal"
)

// This file keeps a leader's flows (flow.go), and derives from them how far its followers are behind and
// what they still need of its log.

// nodeWindow limits the entries that all shards together have read for one other node, and that it has
// yet to store. A larger entry travels alone. It exceeds largestWindow, so one stuck shard stops no other.
const nodeWindow = 2 * largestWindow

// nodeWindows has the window of each other node. The zero value is ready for concurrent use.
type nodeWindows struct{ byNode sync.Map }

func (w *nodeWindows) of(id raft.ServerID) *semaphore.Weighted {
	window, _ := w.byNode.LoadOrStore(slots.NodeOf(string(id)), semaphore.NewWeighted(nodeWindow))
	return window.(*semaphore.Weighted)
}

// flows has the flows of a replica's latest term as the leader. It is safe for concurrent use.
type flows struct {
	source  flowSource
	windows *nodeWindows
	close   context.CancelFunc // It ends source.open.

	mu   sync.Mutex
	term uint64
	byID map[raft.ServerID]*flow
}

// newFlows returns the flows of a replica whose log has been opened.
func newFlows(r *Replica) *flows {
	fs := &flows{source: flowSource{leader: r, logs: r.logs}, windows: new(nodeWindows)}
	fs.source.sizes, _ = r.files.Log.(sizedLog)
	fs.source.link, _ = r.trans.(distantTransport)
	fs.source.open, fs.close = context.WithCancel(context.Background())
	if r.opt.Disk != nil {
		fs.windows = &r.opt.Disk.windows
	}
	return fs
}

func (r *Replica) commitIndex() uint64 { return r.raft.CommitIndex() }

// take returns the flow to a follower for one call of the library, which must clear its busy flag.
func (fs *flows) take(id raft.ServerID, term uint64) *flow {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if term > fs.term {
		fs.term, fs.byID = term, map[raft.ServerID]*flow{}
	}
	// A member that was removed and added again can briefly have two of the library's goroutines.
	f := fs.byID[id]
	if f == nil || term < fs.term || f.busy.Swap(true) {
		f = &flow{flowSource: &fs.source, id: id, shared: fs.windows.of(id), window: smallestWindow}
		if f.busy.Store(true); term == fs.term {
			fs.byID[id] = f
		}
	}
	return f
}

// to returns the flows to the given members, if the replica still leads.
func (fs *flows) to(members []raft.Server) (found []*flow) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if !fs.source.leader.leads(fs.term) {
		return nil
	}
	for _, s := range members {
		if f := fs.byID[s.ID]; f != nil {
			found = append(found, f)
		}
	}
	return found
}

// eachFlow calls do for the flow to each member, if this replica leads.
func (r *Replica) eachFlow(do func(*flow)) {
	for _, f := range r.flows.to(r.members()) {
		do(f)
	}
}

// noteStored records that the follower has the log up to an index.
func (f *flow) noteStored(index uint64) {
	if f.stored.Swap(index) < index {
		f.advanced.Store(monotonic.Now())
	}
}

// measureLag returns how long the follower takes to store an entry. It must be called regularly.
func (f *flow) measureLag() time.Duration {
	return f.lag.measure(f.leader.lastIndex(), f.stored.Load())
}

// FollowerLags returns how long each other member takes to store this leader's entries, by node ID.
func (r *Replica) FollowerLags() map[string]time.Duration {
	lags := map[string]time.Duration{}
	r.eachFlow(func(f *flow) { lags[slots.NodeOf(string(f.id))] = f.measureLag() })
	return lags
}

// recentAdvance is longer than a request of a flow takes on a link of 1 Mbit/s.
const recentAdvance = 10 * time.Second

// AdvancingFollowers returns the last stored entry of each member that is behind but keeps storing
// entries, by node ID. On a saturated link, such a member may not answer other requests in time.
func (r *Replica) AdvancingFollowers() map[string]uint64 {
	stored := map[string]uint64{}
	r.eachFlow(func(f *flow) {
		if has := f.stored.Load(); has > 0 && has < r.lastIndex() && !f.failed.Load() && monotonic.Since(f.advanced.Load()) < recentAdvance {
			stored[slots.NodeOf(string(f.id))] = has
		}
	})
	return stored
}

// SlowFollowers returns the members that store this leader's entries more slowly than they are written.
func (r *Replica) SlowFollowers() (ids []raft.ServerID) {
	r.eachFlow(func(f *flow) {
		if f.lag.grows() && !f.failed.Load() {
			ids = append(ids, f.id)
		}
	})
	return ids
}

const (
	// advancesWithin is how recently a follower must have stored an entry for the log to be kept.
	advancesWithin = time.Minute
	// keptShare divides the free disk space, and the result limits the log that is kept for followers.
	keptShare = 4
)

// deletable lowers the end of a compaction, so that the followers that are catching up find their next
// entry. They would otherwise need another snapshot, and fall as far behind while they receive it.
func (r *Replica) deletable(upTo uint64) uint64 {
	limit := upTo
	r.eachFlow(func(f *flow) {
		has := f.snapshot.Load()
		if has == 0 && monotonic.Since(f.advanced.Load()) < advancesWithin {
			has = f.stored.Load()
		}
		if has == 0 || has > upTo || f.failed.Load() {
			return
		}
		var kept int64 // A log without sizes is kept until the disk is short of space.
		if log, ok := r.files.Log.(*wal.Log); ok {
			kept = log.Footprint(has, upTo)
		}
		if d := r.opt.Disk; d == nil || kept <= (d.LogRoom()+kept)/keptShare {
			limit = min(limit, has-1) // The next request names the term of the follower's last entry.
		} else {
			r.log.Warn("a replica is too slow for the writes, and the disk cannot keep the log that it needs: "+
				"it will need a snapshot; check its link and its disk", "replica", f.id, "bytes", kept)
		}
	})
	return limit
}
