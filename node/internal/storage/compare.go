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

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Repair finds replicas that can't go on or differ from the others, and gets them their data anew.
type Repair struct {
	n         *core.Core
	replicas  *core.Replicas
	comparing comparing
	givingUp  sync.Map // groups whose replica here is about to give up its data
	refusals  sync.Map // of this node's replicas that have stopped at an entry: *refusal by group
	renewals  sync.Map // origins of replicas that were renewed
}

// NewRepair returns the Repair of a node.
func NewRepair(n *core.Core, replicas *core.Replicas) Repair {
	return Repair{n: n, replicas: replicas}
}

// RegisterServices registers this part's handlers on the peer port.
func (rp *Repair) RegisterServices() {
	rp.n.Mux.Handle(core.SvcSum, rp.serveSum)
	rp.n.Mux.Handle(core.SvcRenew, rp.serveRenew)
}

// Replicas are compared while they serve (store/compare.go). Each group's leader does that from time to time. If a majority of the
// voters holds the same and one replica something else, that one is taken out of service: it gives up what it has and gets it from the
// others (store/discard.go). Where no majority agrees nobody can say who is right, so that it is only reported.
//
// Some differences an entry shows before that: see diverged.go.

type sumRequest struct {
	Group uint32 `json:"group"`
	Seed  uint64 `json:"seed"` // 0: only how far the replica is
	Begin bool   `json:"begin"`
}

type sumReply struct {
	Replica string    `json:"replica"` // its ID in the group
	Release string    `json:"release"` // snapshots of another one may differ in form
	Applied uint64    `json:"applied"` // by a machine that can be used; else 0
	Sum     store.Sum `json:"sum"`

	Unsound  bool     `json:"unsound,omitempty"`  // it lacks data that it had, or is about to give it up
	Refused  *refusal `json:"refused,omitempty"`  // where it has stopped
	Diverged []uint64 `json:"outvoted,omitempty"` // proposers whose state it has found wrong together with others
}

// progress says whether a replica has its sum behind the entry with that seed, or never will. at is that entry's index, 0 while it isn't known.
func (r *sumReply) progress(seed, at uint64) (ready, never bool) {
	switch {
	case r.Sum.Seed != seed: // it has started again
		return false, true
	case r.Sum.Index == 0: // or the snapshot of another one has brought it past the entry
		return false, at > 0 && r.Applied >= at
	}
	return r.Sum.Ready, false
}

// renewRequest has a replica give up what it has.
type renewRequest struct {
	Group   uint32   `json:"group"`
	Reason  string   `json:"reason"`
	Refused *refusal `json:"refused,omitempty"` // what a majority has refused; nil: the leader says so
}

const (
	compareLook  = time.Second // between two looks whether it is time, or whether the others are through
	compareLimit = time.Hour   // for all replicas to read their state
)

// Compared is what has come of comparisons on this node.
type Compared struct {
	Done     int64     // comparisons of groups that this node led
	Last     time.Time // zero: none
	Differed int64     // how many of them found a difference
	Renewed  int64     // replicas of this node that were replaced by what the others have
}

type comparing struct{ done, last, differed, renewed atomic.Int64 }

// Compared returns what has come of comparisons on this node.
func (rp *Repair) Compared() Compared {
	c := Compared{Done: rp.comparing.done.Load(), Differed: rp.comparing.differed.Load(), Renewed: rp.comparing.renewed.Load()}
	if last := rp.comparing.last.Load(); last != 0 {
		c.Last = time.UnixMilli(last)
	}
	return c
}

// CompareLoop has the replicas of a group compared. ctx ends with the leadership.
func (rp *Repair) CompareLoop(ctx context.Context, g *store.Group) {
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-rp.n.Stop:
			return
		case <-ticks.After(compareLook):
		}
		every := rp.n.Options.CompareEvery()
		if every <= 0 || time.Since(last) < every || g.Serving() == 0 {
			continue
		}
		if err := rp.compare(ctx, g); err != nil && ctx.Err() == nil {
			rp.n.Log.Warn("cannot compare the replicas of a shard", "group", g.ID(), "error", err)
		}
		last = time.Now()
	}
}

// compare compares the replicas of a group that this node leads.
func (rp *Repair) compare(ctx context.Context, g *store.Group) error {
	ctx, cancel := context.WithTimeout(ctx, compareLimit)
	defer cancel()
	seed := rand.Uint64() | 1
	members, sums := g.Members(), map[string]uint64{}
	waiting, at := map[string]bool{}, uint64(0)
	for _, m := range members {
		if r, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID(), Seed: seed, Begin: true}); err == nil && r.Release == rp.n.Options.Release {
			waiting[string(m.ID)] = true // witnesses, nodes that are down and those of other releases are left out
		}
	}
	if err := g.Comparison.ProposeSeed(seed); err != nil {
		return err
	}
	for len(waiting) > 0 {
		if !rp.n.Sleep(ctx, compareLook) {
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
	if !decided {
		rp.n.Log.Error("the replicas of a shard differ, and no majority agrees: "+
			"compare their data, and wipe the node whose data is wrong", "group", g.ID(), "digests", fmt.Sprint(sums))
		return nil
	}
	rp.n.Log.Error("a replica differs from the majority and will be rebuilt from the others", "group", g.ID(), "replica", odd[0], "digests", fmt.Sprint(sums))
	reason := "its state differed from that of the majority of the replicas"
	if odd[0] != g.Self() {
		id, addr := rp.placeOf(odd[0], members)
		return rp.n.Call(ctx, id, addr, core.SvcRenew, renewRequest{Group: g.ID(), Reason: reason}, nil) // others that differ have their turn next time
	}
	// Who leads then may give the lead back at once, as the map prefers this node. The data goes all the same, when the others can do without it:
	// else a wrong replica would go on leading until the next comparison, and so on.
	if err := g.HandOver(ctx); err != nil {
		rp.n.Log.Warn("a diverged replica is the primary of its shard, and no other replica has taken over", "group", g.ID(), "reason", err)
	}
	rp.n.Spawn(func() { rp.rebuildReplica(g, reason) }) // ends when the replica is open again; not waited for, as this ends with the leadership
	return nil
}

// judge returns the replicas that differ. decided says that a majority of the voters agrees about what is right; else those returned are all.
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
	if len(values) < 2 || planted.On(planted.DifferentReplicaStays) {
		return nil, decided
	}
	return odd, decided
}

// placeOf returns the node of a replica, and where that is.
func (rp *Repair) placeOf(replica string, members []raft.Server) (id, addr string) {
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

// sumOf asks a replica of a group for its sum.
func (rp *Repair) sumOf(ctx context.Context, of raft.Server, req sumRequest) (r sumReply, err error) {
	if id, addr := rp.placeOf(string(of.ID), []raft.Server{of}); id == rp.n.ID() {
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

// serveSum implements svcSum.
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

// serveRenew implements svcRenew.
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
	rp.n.Spawn(func() { rp.rebuildReplica(g, req.Reason) }) // ends when the replica is open again
	return nil, nil
}
