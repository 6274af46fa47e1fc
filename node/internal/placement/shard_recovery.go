package placement

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// How a group without a majority goes on from the replica that is left, while the other groups serve. The operator decides that
// (regroup_plan.go), and an entry of the control group says so (slots/regroup.go). Here is what nodes do then.
//
// The survivor closes its replica, makes it the only member of the group, and opens it as its next life. Each step can be repeated, and
// until the last one nothing of it can serve: so it goes on after a crash. It acts by a map that is confirmed to be the newest, as
// at a start older ones pass by.
//
// To do the same offline, as "quorate recover" does, was turned down: the survivor would have to stop serving its other groups, and
// the control group has to know of it anyway.
//
// Nodes that were given up may come back, two of three replicas at once. They start with an old map, and would serve what the group
// had before. So the first leader of a process serves only when it has heard the newest map. That costs a cluster that starts
// nothing but the control group's election; but a data group whose nodes have all started anew serves only where the control group
// has its majority.

// regrouping is the recovery of groups without a majority while others serve.
type regrouping struct {
	heard atomic.Bool // this process has had the newest map since its start
}

func (p *Placement) offerRegrouping() {
	p.n.Mux.Handle(core.SvcRegroup, func(context.Context, string, []byte) ([]byte, error) { return json.Marshal(p.copies()) })
}

// errUnconfirmed says that a replica could be one that its group has given up.
var errUnconfirmed = errors.New("this node has just started, and no majority of the cluster has confirmed yet that its replica is still valid")

// hearWithin is how long a new leader waits for the newest map before another one tries.
const hearWithin = 2 * time.Second

// MayServe returns nil once it is certain that a group which this node has begun to lead is the one of the map.
func (p *Placement) MayServe(ctx context.Context, g *store.Group) error {
	if p.n.IsFirstShard(g.ID()) || !p.n.Level().Has(rules.RecoversGroups) {
		return nil
	}
	if !p.regrouping.heard.Load() {
		ctx, cancel := context.WithTimeout(ctx, hearWithin)
		defer cancel()
		if !core.Poll(ctx, func() bool {
			version, ok := p.n.NewestVersion(ctx)
			return ok && core.Poll(ctx, func() bool { return p.n.Map().Version >= version }) || p.n.Stopping()
		}) {
			return errUnconfirmed
		}
		p.regrouping.heard.Store(true)
	}
	if p.n.Map().Superseded(g.ID(), g.Status().Term) {
		return errors.New("the shard was recovered without this replica")
	}
	return nil
}

// ReconcileRecoveries has this node's replicas be what the map says of groups that were founded again.
func (p *Placement) ReconcileRecoveries(m *slots.Map) {
	if !p.n.Sharded() || !rules.OrFirst(m.Level).Has(rules.RecoversGroups) {
		return
	}
	if !p.regrouping.heard.Load() && p.n.ConfirmNewest(m) {
		p.regrouping.heard.Store(true) // before it leads: a failover isn't to wait for this
	}
	for id, g := range p.n.Groups() {
		mg := m.Groups[id]
		if mg == nil || p.n.IsFirstShard(id) {
			continue // it is about to be deleted, or is where the slot map is
		}
		if term := g.Serving(); term != 0 && m.Superseded(id, term) {
			p.n.Log.Warn("a shard was recovered without the replicas that this node was leading: they have been discarded", "group", id)
			p.n.Spawn(func() { // ends when the replica is open again, as one that doesn't serve
				if err := p.replicas.Reopen(g); err != nil {
					p.n.Options.Fatal(fmt.Errorf("reopen shard %d: %w", id, err))
				}
			})
		}
		if life, ok := mg.GoesOnAs(p.n.ID()); ok && slots.LifeOf(g.Self()) < life && p.n.ConfirmNewest(m) {
			p.n.Spawn(func() { p.refound(g, mg, life) }) // ends when the replica is open again
		}
	}
}

// refound makes this node's replica the only member of its group, as the map says, and opens it as its next life.
func (p *Placement) refound(g *store.Group, mg *slots.Group, life int) {
	id := g.ID()
	if p.n.Stopping() || !p.replicas.ClaimReplica(g) {
		return
	}
	p.n.Log.Warn("recovering a shard from this node's replica after the loss of its majority", "group", id, "last-entry", g.Raft().LastIndex)
	if err := g.Close(); err != nil {
		p.n.Log.Warn("cannot close the replica", "group", id, "error", err)
	}
	err := p.refoundFiles(mg, life)
	if err == nil {
		err = p.replicas.OpenBusy(id, life, nil)
	}
	if err != nil && !p.n.Stopping() {
		p.n.Options.Fatal(fmt.Errorf("recover shard %d from this node's replica: %w", id, err))
	}
	p.n.Wake()
}

// refoundFiles changes what the replica has on the disk, the identity last: before that the next start begins anew with it.
func (p *Placement) refoundFiles(mg *slots.Group, life int) error {
	f, err := p.n.Options.Files(mg.ID, p.replicas.DirOf(mg.ID))
	if err != nil {
		return err
	}
	self := p.n.Self()
	err = f.Refound(slots.ServerID(p.n.ID(), life), self.PeerAddr(), mg.Term)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := p.replicas.SyncLog(); err != nil {
		return err
	}
	return p.n.UpdateIdentity(func(next *datadir.Identity) bool {
		next.SetLife(mg.ID, life)
		return true
	})
}
