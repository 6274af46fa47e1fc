package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Repair detects replicas that have failed or diverged, and rebuilds them.
type Repair struct {
	n          *core.Core
	replicas   *core.Replicas
	comparing  comparing
	snapshots  snapshotClaims
	discarding sync.Map // Shards whose local replica is about to discard its data.
	refusals   sync.Map // A *refusal for each shard whose local replica has stopped at an entry.
	renewals   sync.Map // The store.Group.Origin of each replica whose rebuild has begun.
}

// NewRepair returns the Repair of a node.
func NewRepair(n *core.Core, replicas *core.Replicas) Repair {
	return Repair{n: n, replicas: replicas}
}

// RegisterServices registers this part's handlers on the peer port.
func (rp *Repair) RegisterServices() {
	rp.n.Mux.Handle(core.SvcSum, rp.serveSum)
	rp.n.Mux.Handle(core.SvcRenew, rp.serveRenew)
	rp.n.Mux.Handle(core.SvcSnapshotting, rp.snapshots.serve)
}

// Each shard's leader periodically compares the replicas while they serve (see store/compare.go).
// If a majority of the voters agrees and one replica differs, that replica discards its data and
// copies it from the others (see store/discard.go). Without such a majority the correct state is
// unknown, so the difference is only logged.
//
// Applying an entry can reveal a difference earlier: see divergence.go.

// sumRequest asks a replica for its digest. The leader first sends a random seed with Begin, and
// then commits an entry with that seed. Each replica hashes its state directly after that entry,
// and the leader polls for the result.
type sumRequest struct {
	Group uint32 `json:"group"`
	Seed  uint64 `json:"seed"` // Zero requests only the replica's status.
	Begin bool   `json:"begin"`

	// AnyReplica makes a witness or a replica of the control group answer too. They have no digest.
	AnyReplica bool `json:"any-replica,omitempty"`
}

type sumReply struct {
	Replica string    `json:"replica"` // Its Raft server ID.
	Release string    `json:"release"` // Snapshots of different releases may differ in format.
	Applied uint64    `json:"applied"` // Zero if the state machine is unusable.
	Sum     store.Sum `json:"sum"`

	Members []raft.Server `json:"members,omitempty"` // Its latest configuration.

	Unsound bool     `json:"unsound,omitempty"` // It has lost data or is about to discard it.
	Refused *refusal `json:"refused,omitempty"` // The entry at which it has stopped.
	// The proposers (store.Group.Origin) that it and a majority have found to be diverged.
	Diverged []uint64 `json:"outvoted,omitempty"`
}

// progress reports whether the replica has computed its digest for the seed, or never will. at is
// the index of the seed's entry, or 0 if unknown.
func (r *sumReply) progress(seed, at uint64) (ready, never bool) {
	switch {
	case r.Sum.Seed != seed: // The replica has restarted.
		return false, true
	case r.Sum.Index == 0: // A snapshot may have taken it past the entry.
		return false, at > 0 && r.Applied >= at
	}
	return r.Sum.Ready, false
}

// renewRequest asks a replica to discard its data and rebuild.
type renewRequest struct {
	Group  uint32 `json:"group"`
	Reason string `json:"reason"`
	// The entry that a majority rejected; nil if the leader's comparison is the cause.
	Refused *refusal `json:"refused,omitempty"`
}

const (
	comparePoll  = time.Second // Polling interval for the schedule and for digests.
	compareLimit = time.Hour   // Time for all replicas to read a small state.
	compareRate  = 4 << 20     // Assumed bytes per second, to extend that for a large state.
)

// Compared holds this node's statistics of replica comparisons.
type Compared struct {
	Done     int64     // Comparisons that this node ran as leader.
	Last     time.Time // Zero if there was none.
	Differed int64     // Comparisons that found a difference.
	Renewed  int64     // Local replicas that were rebuilt.
}

type comparing struct{ done, last, differed, renewed atomic.Int64 }

// Compared returns this node's statistics of replica comparisons.
func (rp *Repair) Compared() Compared {
	c := Compared{Done: rp.comparing.done.Load(), Differed: rp.comparing.differed.Load(), Renewed: rp.comparing.renewed.Load()}
	if last := rp.comparing.last.Load(); last != 0 {
		c.Last = time.UnixMilli(last)
	}
	return c
}

// CompareLoop periodically compares the replicas of a shard. ctx ends when leadership is lost.
func (rp *Repair) CompareLoop(ctx context.Context, g *store.Group) {
	for last, pause := time.Now(), time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-rp.n.Stop:
			return
		case <-ticks.After(comparePoll):
		}
		every := rp.n.Options.CompareEvery()
		if every <= 0 || time.Since(last) < max(every, pause) || g.Serving() == 0 {
			continue
		}
		start := time.Now()
		if err := rp.compare(ctx, g); err != nil && ctx.Err() == nil {
			rp.n.Log.Warn("cannot compare the replicas of a shard", "group", g.ID(), "error", err)
		}
		last, pause = time.Now(), store.PauseAfter(time.Since(start))
	}
}

// compare compares the replicas of a group that this node leads.
func (rp *Repair) compare(ctx context.Context, g *store.Group) error {
	ctx, cancel := context.WithTimeout(ctx, compareLimit+time.Duration(g.Eviction.UsedMemory()/compareRate)*time.Second)
	defer cancel()
	seed := rand.Uint64() | 1
	members, sums := g.Members(), map[string]uint64{}
	waiting, at := map[string]bool{}, uint64(0)
	for _, m := range members {
		if r, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID(), Seed: seed, Begin: true}); err == nil && r.Release == rp.n.Options.Release {
			// This excludes witnesses, unreachable nodes and other releases.
			waiting[string(m.ID)] = true
		}
	}
	if err := g.Comparison.ProposeSeed(seed); err != nil {
		return err
	}
	for len(waiting) > 0 {
		if !rp.n.Sleep(ctx, comparePoll) {
			if rp.n.Stopping() {
				return nil
			}
			return ctx.Err()
		}
		for _, m := range members {
			id := string(m.ID)
			if !waiting[id] {
				continue
			}
			r, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID(), Seed: seed})
			ready, never := r.progress(seed, at)
			if ready {
				sums[id] = r.Sum.Digest
			}
			if ready || never || err != nil {
				delete(waiting, id)
			}
			at = max(at, r.Sum.Index)
		}
	}
	rp.comparing.done.Add(1)
	rp.comparing.last.Store(time.Now().UnixMilli())
	odd, decided := judge(members, sums)
	if len(odd) == 0 {
		return nil
	}
	rp.comparing.differed.Add(1)
	rp.tellSimulation(g)
	if !decided {
		rp.n.Log.Error("the replicas of a shard differ, and no majority agrees: "+
			"compare their data, and wipe the node whose data is wrong", "group", g.ID(), "digests", fmt.Sprint(sums))
		return nil
	}
	rp.n.Log.Error("a replica differs from the majority and will be rebuilt from the others", "group", g.ID(), "replica", odd[0], "digests", fmt.Sprint(sums))
	reason := "its state differed from that of the majority of the replicas"
	if odd[0] != g.Self() {
		id, addr := rp.nodeAddrOf(odd[0], members)
		// The next comparison handles any other diverged replica.
		return rp.n.Call(ctx, id, addr, core.SvcRenew, renewRequest{Group: g.ID(), Reason: reason}, nil)
	}
	// The new leader may return leadership at once, because the map prefers this node. The data is
	// discarded anyway as soon as the others can spare it. Otherwise, the diverged replica would
	// keep leading from one comparison to the next.
	if err := g.HandOver(ctx); err != nil {
		rp.n.Log.Warn("a diverged replica is the primary of its shard, and no other replica has taken over", "group", g.ID(), "reason", err)
	}
	// Do not wait for the rebuild, which outlasts this node's leadership.
	rp.n.Spawn(func() { rp.rebuildReplica(g, reason) })
	return nil
}

// judge returns the replicas that differ. decided reports whether a majority of the voters agrees.
// If none does, all compared replicas are returned.
func judge(members []raft.Server, sums map[string]uint64) (odd []string, decided bool) {
	voters, votes := 0, map[uint64]int{}
	for _, m := range members {
		if m.Suffrage == raft.Voter {
			voters++
			if sum, ok := sums[string(m.ID)]; ok {
				votes[sum]++
			}
		}
	}
	right := uint64(0)
	for sum, n := range votes {
		if n > voters/2 {
			right, decided = sum, true
		}
	}
	values := map[uint64]bool{}
	for _, m := range members {
		if sum, ok := sums[string(m.ID)]; ok {
			values[sum] = true
			if !decided || sum != right {
				odd = append(odd, string(m.ID))
			}
		}
	}
	if len(values) < 2 {
		return nil, decided
	}
	return odd, decided
}

// nodeAddrOf returns the ID and address of a replica's node.
func (rp *Repair) nodeAddrOf(replica string, members []raft.Server) (id, addr string) {
	id = slots.NodeOf(replica)
	if node := rp.n.Map().Nodes[id]; node != nil {
		return id, node.PeerAddr()
	}
	for _, m := range members {
		if string(m.ID) == replica {
			return id, string(m.Address)
		}
	}
	return id, ""
}

// sumOf requests a replica's digest.
func (rp *Repair) sumOf(ctx context.Context, of raft.Server, req sumRequest) (r sumReply, err error) {
	if id, addr := rp.nodeAddrOf(string(of.ID), []raft.Server{of}); id == rp.n.ID() {
		r, err = rp.sumHere(req)
	} else {
		limited, cancel := context.WithTimeout(ctx, rp.n.Options.NodeTimeout)
		defer cancel()
		err = rp.n.Call(limited, id, addr, core.SvcSum, req, &r)
	}
	if err == nil && r.Replica != string(of.ID) {
		err = errors.New("the node has a different replica of the shard")
	}
	return r, err
}

func (rp *Repair) sumHere(req sumRequest) (r sumReply, err error) {
	g := rp.n.Groups()[req.Group]
	if c := rp.n.Replica(req.Group); g == nil && c != nil && req.AnyReplica {
		return sumReply{Replica: c.Self(), Applied: c.Status().Applied, Unsound: c.Recovering(), Members: c.Members()}, nil
	}
	if g == nil {
		return r, fmt.Errorf("no replica of shard %d", req.Group)
	}
	if req.Begin {
		err = g.Comparison.SumBehind(req.Seed)
	}
	if err != nil {
		return r, err
	}
	r = sumReply{Replica: g.Self(), Release: rp.n.Options.Release, Applied: g.Comparison.AppliedHere(), Sum: g.Comparison.Sum(), Unsound: rp.unsound(g)}
	r.Members = g.Members()
	if refused, stopped := rp.refusals.Load(req.Group); stopped {
		r.Refused = refused.(*refusal)
	}
	left, err := rp.LoadPoison(req.Group)
	for _, p := range left {
		if p.Origin != 0 {
			r.Diverged = append(r.Diverged, p.Origin)
		}
	}
	return r, err
}

// serveSum implements core.SvcSum.
func (rp *Repair) serveSum(_ context.Context, _ string, body []byte) ([]byte, error) {
	var req sumRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	r, err := rp.sumHere(req)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// serveRenew implements core.SvcRenew.
func (rp *Repair) serveRenew(ctx context.Context, from string, body []byte) ([]byte, error) {
	var req renewRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	g := rp.n.Groups()[req.Group]
	if g == nil {
		return nil, fmt.Errorf("no replica of shard %d", req.Group)
	}
	if req.Refused != nil {
		if outvoted, err := rp.isDiverged(ctx, g, req.Refused); !outvoted {
			return nil, err
		}
	} else if leader, _ := g.Leader(); leader == g.Self() || slots.NodeOf(leader) != from {
		return nil, errors.New("only the primary of a shard can report that its replicas differ")
	}
	// The goroutine exits when the replica has reopened.
	rp.n.Spawn(func() { rp.rebuildReplica(g, req.Reason) })
	return nil, nil
}
