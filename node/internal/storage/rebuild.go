package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A diverged replica discards its data and copies it from the others (see store/discard.go). It
// does not vote until it has caught up. If two of three replicas did that at once, no leader could
// be elected, and entries that the third lacks would be lost. A replica therefore discards its data
// only while a majority of the voters is healthy without it. To keep two replicas from counting on
// each other, each publishes its intent before it checks. If they see each other's intent, both
// back off.

// renewAgain is the longest backoff between two checks.
const renewAgain = 500 * time.Millisecond

// rebuildReplica discards the local replica's data and rebuilds it, as soon as the other replicas
// can spare it. Duplicate calls are ignored.
func (rp *Repair) rebuildReplica(g *store.Group, reason string) {
	if _, twice := rp.renewals.LoadOrStore(g.Origin(), true); twice {
		return
	}
	rp.n.Log.Error("this node's replica of a shard has diverged: discarding "+
		"its data and rebuilding it from the other replicas", "group", g.ID(), "reason", reason)
	defer rp.discarding.Delete(g.ID())
	for reported := false; !rp.othersSound(g); reported = true {
		if !reported && !rp.n.Stopping() {
			rp.n.Log.Warn("a diverged replica keeps its data until a majority of the other replicas is healthy", "group", g.ID())
		}
		if rp.n.Sleep(context.Background(), rand.N(renewAgain)); rp.n.Stopping() || rp.n.Groups()[g.ID()] != g {
			return // A reopened replica is checked again.
		}
	}
	err := g.SetDiscard(reason)
	if err == nil {
		err = rp.replicas.Reopen(g)
	}
	if err != nil {
		rp.n.Options.Fatal(fmt.Errorf("rebuild the replica of shard %d (%s): %w", g.ID(), reason, err))
		return
	}
	rp.comparing.renewed.Add(1)
}

// unsound reports whether the local replica is recovering or about to discard its data.
func (rp *Repair) unsound(g *store.Group) bool {
	_, soon := rp.discarding.Load(g.ID())
	return soon || g.Recovering()
}

// othersSound reports whether a majority of the voters is healthy without the local replica. If so,
// the intent to discard remains published.
func (rp *Repair) othersSound(g *store.Group) bool {
	rp.discarding.Store(g.ID(), true)
	sound := rp.soundWithout(g.ID(), g.Self(), g.Members())
	if !sound {
		rp.discarding.Delete(g.ID())
	}
	return sound
}

// soundWithout reports whether a majority of a shard's voters is healthy without the replica self.
func (rp *Repair) soundWithout(group uint32, self string, members []raft.Server) bool {
	ctx, cancel := context.WithTimeout(context.Background(), comparePoll)
	defer cancel()
	return accepted == majority(members, func(m raft.Server) opinion {
		if string(m.ID) == self {
			return unknown
		}
		if r, err := rp.sumOf(ctx, m, sumRequest{Group: group, AnyReplica: true}); err != nil || r.Unsound {
			return unknown
		}
		return accepted
	})
}

// peersWithin is how long a replica with a damaged snapshot waits for the others, which may be starting too.
const peersWithin = 30 * time.Second

// DiscardIfDamaged is called when the replica self has failed to start. If its snapshot is damaged and
// the other replicas can spare it, the files are marked for deletion, and the result is true. The
// replica is not open, so no other replica counts on it meanwhile.
func (rp *Repair) DiscardIfDamaged(group uint32, self string, files *store.Files) bool {
	return !rp.n.Stopping() && files.DiscardIfDamaged(func(members []raft.Server) bool {
		current := func() []raft.Server { return rp.currentMembers(group, members) }
		if voters := core.VoterIDs(current()); slices.Contains(voters, self) && len(voters) < 3 {
			return false // The others are no majority.
		}
		rp.n.Log.Error("a replica's snapshot is damaged: rebuilding it as soon as a majority of the other "+
			"replicas is healthy; check the disk", "group", group)
		for limit := time.Now().Add(peersWithin); !rp.soundWithout(group, self, current()); {
			if rp.n.Sleep(context.Background(), renewAgain); rp.n.Stopping() || time.Now().After(limit) {
				return false
			}
		}
		return true
	})
}

// currentMembers returns a group's members according to the healthy replica that has applied the
// most. The members in this node's own files may be outdated, and are the result only if no replica
// answers.
func (rp *Repair) currentMembers(group uint32, own []raft.Server) []raft.Server {
	ctx, cancel := context.WithTimeout(context.Background(), comparePoll)
	defer cancel()
	ask := slices.Clone(own)
	for id := range rp.n.Map().Nodes {
		if !slices.ContainsFunc(own, func(s raft.Server) bool { return slots.NodeOf(string(s.ID)) == id }) {
			ask = append(ask, raft.Server{ID: raft.ServerID(id)})
		}
	}
	replies := make([]sumReply, len(ask))
	var all sync.WaitGroup
	for i, s := range ask {
		// The node may have a replica with another ID. sumOf then returns the reply with its error.
		all.Go(func() { replies[i], _ = rp.sumOf(ctx, s, sumRequest{Group: group, AnyReplica: true}) })
	}
	all.Wait()
	best := sumReply{Members: own}
	for _, r := range replies {
		if !r.Unsound && len(r.Members) > 0 && r.Applied >= best.Applied {
			best = r
		}
	}
	return best.Members
}
