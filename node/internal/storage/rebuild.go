package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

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
	ctx, cancel := context.WithTimeout(context.Background(), comparePoll)
	defer cancel()
	said := majority(g.Members(), func(m raft.Server) opinion {
		if string(m.ID) == g.Self() {
			return unknown
		}
		if r, err := rp.sumOf(ctx, m, sumRequest{Group: g.ID()}); err != nil || r.Unsound {
			return unknown
		}
		return accepted
	})
	if said != accepted {
		rp.discarding.Delete(g.ID())
	}
	return said == accepted
}
