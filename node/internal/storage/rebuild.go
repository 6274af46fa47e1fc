package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/store"
)

// A replica whose state is wrong gives up its data and gets it from the others (store/discard.go). Until it has the data again it
// doesn't vote. If two of three did so at the same time, nobody could be elected, and what the third one lacks would be lost.
// So data is given up only while a majority of the voters is sound without this replica. Two that look at the same
// moment would each count the other: a replica says that it is about to give up its data before it looks, and of
// two that see each other both wait for a moment.

// renewAgain is the longest pause between two looks at the others.
const renewAgain = 500 * time.Millisecond

// rebuildReplica has this node's replica of a group give up its data and get it from the others, as soon as these can do without it.
// Several may ask for that.
func (rp *Repair) rebuildReplica(g *store.Group, reason string) {
	if _, twice := rp.renewals.LoadOrStore(g.Origin(), true); twice {
		return
	}
	rp.n.Log.Error("this node's replica of a shard has diverged: discarding "+
		"its data and rebuilding it from the other replicas", "group", g.ID(), "reason", reason)
	defer rp.givingUp.Delete(g.ID())
	for reported := false; !rp.othersSound(g); reported = true {
		if !reported && !rp.n.Stopping() {
			rp.n.Log.Warn("a diverged replica keeps its data until a majority of the other replicas is healthy", "group", g.ID())
		}
		if rp.n.Sleep(context.Background(), rand.N(renewAgain)); rp.n.Stopping() || rp.n.Groups()[g.ID()] != g {
			return // whoever opens the replica again looks at it anew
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

// unsound reports whether this node's replica of a group doesn't count among those that have the group's data.
func (rp *Repair) unsound(g *store.Group) bool {
	_, soon := rp.givingUp.Load(g.ID())
	return soon || g.Recovering()
}

// othersSound reports whether a majority of a group's voters has the data without this node's replica. If so, it has said that
// this one is about to give up its own.
func (rp *Repair) othersSound(g *store.Group) bool {
	if planted.On(planted.AllGiveUp) {
		return true
	}
	rp.givingUp.Store(g.ID(), true)
	ctx, cancel := context.WithTimeout(context.Background(), compareLook)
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
		rp.givingUp.Delete(g.ID())
	}
	return said == accepted
}
