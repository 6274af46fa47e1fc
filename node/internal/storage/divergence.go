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
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// An entry shows that replicas differ if they disagree about which keys the last ones have changed (fsm.DivergedError). Who isn't like its
// proposer stops there and asks the others, as nobody knows by himself who is wrong:
//
//   - A majority has applied the entry: this replica is wrong, and gets its data from them.
//   - A majority has stopped there too, with the same state as this one: the proposer is wrong, a leader whose memory was
//     damaged. They go on, and leave out what its entries say about its state. What these do to the data, they say as commands, so
//     that nothing acknowledged is lost. That is written down first: after a restart the entries come again. Then the
//     proposer is notified, asks the others itself, and gets its data from them.
//   - Neither, for divergedWait: the process ends, as going on would spread what may be wrong.

const (
	divergedWait = 10 * time.Second
	reportFor    = 10 * time.Minute // a proposer that can't be reached
)

// refusal says where a replica has stopped.
type refusal struct {
	Index  uint64 `json:"index"`  // of the entry
	Origin uint64 `json:"origin"` // its proposer
	Here   uint64 `json:"here"`   // the digest of the replica's own state there
}

// HandleDivergence is called when an entry has shown that this node's replica isn't like the one that proposed it.
func (rp *Repair) HandleDivergence(g *store.Group, e *fsm.DivergedError) {
	rp.n.Log.Error("this node's replica of a shard has diverged from the replica that proposed an entry", "group", g.ID(), "error", e)
	r := &refusal{e.Index, e.Origin, e.Here}
	rp.refusals.Store(g.ID(), r)
	defer rp.refusals.CompareAndDelete(g.ID(), r)
	said := unknown
	for until := time.Now().Add(divergedWait); said == unknown && time.Now().Before(until) && !rp.n.Stopping(); {
		var unsound bool
		if said, unsound = rp.pollVoters(context.Background(), g, r); unsound {
			until = time.Now().Add(divergedWait) // its opinion counts once it has the data again
		}
		if said == unknown {
			rp.n.Sleep(context.Background(), compareLook/10)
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

// opinion is what a replica, or a majority, says about an entry.
type opinion uint8

const (
	unknown  opinion = iota
	accepted         // it has applied the entry
	refused          // it has stopped there as the one that asks, or leaves out what the entry's proposer says
)

// pollVoters asks a group's voters about an entry and returns what a majority says. Who lacks data that it had may not vote, and has no
// say here either: unsound reports whether there is such a one.
func (rp *Repair) pollVoters(ctx context.Context, g *store.Group, r *refusal) (said opinion, unsound bool) {
	ctx, cancel := context.WithTimeout(ctx, compareLook)
	defer cancel()
	var lacks atomic.Bool
	said = majority(g.Members(), func(m raft.Server) opinion {
		switch said, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID()}); {
		case err != nil:
		case said.Unsound && !planted.On(planted.UnsoundOutvotes):
			lacks.Store(true)
		case said.Refused != nil && *said.Refused == *r, slices.Contains(said.Diverged, r.Origin):
			if !planted.On(planted.LeaderIsRight) {
				return refused
			}
		case said.Applied >= r.Index:
			return accepted
		}
		return unknown
	})
	return said, lacks.Load()
}

// majority returns what more than half of the voters say. All are asked at once, so that one that can't be reached doesn't keep the others
// from being heard.
func majority(members []raft.Server, ask func(raft.Server) opinion) opinion {
	voters := slices.DeleteFunc(slices.Clone(members), func(m raft.Server) bool { return m.Suffrage != raft.Voter })
	answers := make(chan opinion, len(voters))
	for _, m := range voters {
		go func() { answers <- ask(m) }() // ends with the answer; nobody need wait for it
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

// outvote has this replica go on without what an entry's proposer says about its state, and notifies that one.
func (rp *Repair) outvote(g *store.Group, r *refusal) {
	rp.n.Log.Error("a majority of the shard's replicas agrees with this one: the replica that "+
		"proposed the entry has diverged and will be rebuilt from the others", "group", g.ID(), "entry", r.Index)
	if err := rp.leaveOut(g.ID(), fsm.Poison{Origin: r.Origin}); err != nil {
		rp.n.Options.Fatal(err)
		return
	}
	members := g.Members()
	rp.n.Spawn(func() { rp.reportDiverged(g, members, r) }) // ends when all know it, with reportFor, or with the node
	if err := rp.replicas.Reopen(g); err != nil {
		rp.n.Options.Fatal(fmt.Errorf("reopen shard %d: %w", g.ID(), err))
	}
}

// reportDiverged notifies the other members of a group of what a majority has refused, as any of them may have proposed it, until all have answered.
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
			id, addr := rp.placeOf(string(m.ID), members)
			rp.n.Mux.Go(id, addr, core.SvcRenew, req, compareLook, func(_ []byte, err error) { reported[i].Store(err == nil) })
		}
		if all {
			return
		}
		if !rp.n.Sleep(context.Background(), compareLook) {
			return
		}
	}
}

// isDiverged reports whether a majority has refused what this node's replica has proposed since it was opened.
func (rp *Repair) isDiverged(ctx context.Context, g *store.Group, r *refusal) (bool, error) {
	if r.Origin != g.Origin() {
		return false, nil
	}
	if said, _ := rp.pollVoters(ctx, g, r); said != refused {
		return false, errors.New("no majority of the replicas confirms the divergence")
	}
	return true, nil
}
