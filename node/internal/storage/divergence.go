package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// An entry reveals divergence if a replica disagrees with the proposer about which keys the
// preceding entries changed (fsm.DivergedError). The replica cannot tell which of the two is wrong,
// so it stops at the entry and polls the voters:
//
//   - If a majority has applied the entry, this replica is wrong and is rebuilt.
//   - If a majority has stopped there with the same state, the proposer is wrong: it is a leader
//     with corrupted memory. The replicas continue and ignore the state checks in its entries. They
//     still apply its commands, so no acknowledged write is lost. They persist this decision first,
//     because the entries are replayed after a restart. Then they notify the proposer, which
//     verifies the result and is rebuilt.
//   - If there is no majority within divergedWait, the process exits, because continuing could
//     spread corrupted data.

const (
	divergedWait = 10 * time.Second
	reportFor    = 10 * time.Minute // How long to keep notifying an unreachable proposer.
)

// refusal identifies the entry at which a replica has stopped.
type refusal struct {
	Index  uint64 `json:"index"`  // The entry's index.
	Origin uint64 `json:"origin"` // The entry's proposer.
	Here   uint64 `json:"here"`   // The digest of the replica's own state at that entry.
}

// tellSimulation makes a simulated run fail, because the repair would hide the cause.
func (rp *Repair) tellSimulation(g *store.Group) {
	if host := simulated.At(rp.n.Options.Dir); host != nil {
		host.Diverged(g.ID())
	}
}

// HandleDivergence is called when an entry shows that the local replica differs from its proposer.
func (rp *Repair) HandleDivergence(g *store.Group, e *fsm.DivergedError) {
	if !rp.n.Clustered() { // No other replica can decide which state is right.
		rp.n.Options.Fatal(fmt.Errorf("group %d: %w", g.ID(), e))
		return
	}
	rp.n.Log.Error("this node's replica of a shard has diverged from the replica that proposed an entry", "group", g.ID(), "error", e)
	rp.tellSimulation(g)
	r := &refusal{e.Index, e.Origin, e.Here}
	rp.refusals.Store(g.ID(), r)
	defer rp.refusals.CompareAndDelete(g.ID(), r)
	said := unknown
	for until := time.Now().Add(divergedWait); said == unknown && time.Now().Before(until) && !rp.n.Stopping(); {
		var unsound bool
		if said, unsound = rp.pollVoters(context.Background(), g, r); unsound {
			// Wait for the recovering replica, whose opinion counts once it has its data.
			until = time.Now().Add(divergedWait)
		}
		if said == unknown {
			rp.n.Sleep(context.Background(), comparePoll/10)
		}
	}
	switch {
	case rp.n.Stopping():
	case said == accepted:
		rp.rebuildReplica(g, e.Error())
	case said == refused:
		rp.outvote(g, r)
	default:
		rp.n.Options.Fatal(fmt.Errorf("shard %d: %w, and no majority can decide which of the two is wrong", g.ID(), e))
	}
}

// opinion is the verdict of a replica, or a majority, on an entry.
type opinion uint8

const (
	unknown  opinion = iota
	accepted         // It has applied the entry.
	refused          // It has stopped with the same state, or has already outvoted the proposer.
)

// pollVoters returns the majority's verdict on an entry. A replica that has lost data may not vote
// in Raft and is ignored here too. unsound reports whether there was such a replica.
func (rp *Repair) pollVoters(ctx context.Context, g *store.Group, r *refusal) (said opinion, unsound bool) {
	ctx, cancel := context.WithTimeout(ctx, comparePoll)
	defer cancel()
	var lacks atomic.Bool
	said = majority(g.Members(), func(m raft.Server) opinion {
		switch said, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID()}); {
		case err != nil:
		case said.Unsound:
			lacks.Store(true)
		case said.Refused != nil && *said.Refused == *r, slices.Contains(said.Diverged, r.Origin):
			return refused
		case said.Applied >= r.Index:
			return accepted
		}
		return unknown
	})
	return said, lacks.Load()
}

// majority returns the opinion of more than half of the voters. It asks them concurrently, so that
// an unreachable voter does not delay the result.
func majority(members []raft.Server, ask func(raft.Server) opinion) opinion {
	voters := slices.DeleteFunc(slices.Clone(members), func(m raft.Server) bool { return m.Suffrage != raft.Voter })
	answers := make(chan opinion, len(voters))
	for _, m := range voters {
		// The channel is buffered, so the goroutine needs no waiter.
		go func() { answers <- ask(m) }()
	}
	votes := map[opinion]int{}
	for range voters {
		o := <-answers
		if votes[o]++; o != unknown && votes[o] > len(voters)/2 {
			return o
		}
	}
	return unknown
}

// outvote reopens the replica so that it ignores the proposer's state checks, and notifies the
// proposer.
func (rp *Repair) outvote(g *store.Group, r *refusal) {
	rp.n.Log.Error("a majority of the shard's replicas agrees with this one: the replica that "+
		"proposed the entry has diverged and will be rebuilt from the others", "group", g.ID(), "entry", r.Index)
	if err := rp.leaveOut(g.ID(), fsm.Poison{Origin: r.Origin}); err != nil {
		rp.n.Options.Fatal(err)
		return
	}
	members := g.Members()
	// Exits when all members know, after reportFor, or at shutdown.
	rp.n.Spawn(func() { rp.reportDiverged(g, members, r) })
	if err := rp.replicas.Reopen(g); err != nil {
		rp.n.Options.Fatal(fmt.Errorf("reopen shard %d: %w", g.ID(), err))
	}
}

// reportDiverged reports a rejected entry to all other members, because any of them may be its
// proposer. It retries until all have responded.
func (rp *Repair) reportDiverged(g *store.Group, members []raft.Server, r *refusal) {
	req, err := json.Marshal(renewRequest{Group: g.ID(), Reason: "a majority of the replicas rejected an entry that it proposed", Refused: r})
	if err != nil {
		rp.n.Options.Fatal(err)
		return
	}
	reported := make([]atomic.Bool, len(members))
	for deadline := time.Now().Add(reportFor); time.Now().Before(deadline); {
		all := true
		for i, m := range members {
			if string(m.ID) == g.Self() || reported[i].Load() {
				continue
			}
			all = false
			id, addr := rp.nodeAddrOf(string(m.ID), members)
			rp.n.Mux.Go(id, addr, core.SvcRenew, req, comparePoll, func(_ []byte, err error) { reported[i].Store(err == nil) })
		}
		if all {
			return
		}
		if !rp.n.Sleep(context.Background(), comparePoll) {
			return
		}
	}
}

// isDiverged reports whether a majority has rejected an entry that the local replica proposed since
// it was opened.
func (rp *Repair) isDiverged(ctx context.Context, g *store.Group, r *refusal) (bool, error) {
	if r.Origin != g.Origin() {
		return false, nil
	}
	if said, _ := rp.pollVoters(ctx, g, r); said != refused {
		return false, errors.New("no majority of the replicas confirms the divergence")
	}
	return true, nil
}
