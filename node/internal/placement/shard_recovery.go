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

// A shard that has lost its majority can be recovered from a surviving replica while the other
// shards serve. The operator requests that (see shard_recovery_plan.go), and the control group
// records it (see slots/shard_recovery.go). This file carries it out.
//
// The survivor closes its replica, makes it the group's only member, and reopens it as a new
// incarnation (life), which Raft treats as a different member. Each step is idempotent, and the
// replica cannot serve before the last one, so recovery resumes after a crash. The survivor acts
// only on a map that is confirmed as the newest, because startup replays older maps.
//
// Offline recovery, as in "quorate recover", would interrupt the survivor's other shards, and the
// control group would have to be told anyway.
//
// The nodes with the lost replicas may return, possibly two of three at once. With their old map,
// they would serve stale data. A process therefore serves as a leader only after it has seen the
// newest map once. In a normal start, that costs only the control group's election. However, a
// shard whose nodes have all restarted is available only if the control group has a majority.

// regrouping is the node's state for shard recovery.
type regrouping struct {
	heard atomic.Bool // Whether this process has seen a confirmed newest map.
}

// offerRegrouping registers the service that describes this node's replicas to the node that plans
// a recovery.
func (p *Placement) offerRegrouping() {
	p.n.Mux.Handle(core.SvcRegroup, func(context.Context, string, []byte) ([]byte, error) { return json.Marshal(p.copies()) })
}

// errUnconfirmed means that the shard may have been recovered without the local replica.
var errUnconfirmed = errors.New("this node has just started, and no majority of the cluster has confirmed yet that its replica is still valid")

// hearWithin is how long a new leader waits for the newest map before it lets another node try.
const hearWithin = 2 * time.Second

// MayServe returns nil once it is certain that a shard which this node has begun to lead was not
// recovered without it. The first shard of a plain-mode server needs no such check, because it
// cannot be recovered in this way: it has the same voters as the control group.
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

// ReconcileRecoveries applies the shard recoveries in the slot map to the local replicas.
func (p *Placement) ReconcileRecoveries(m *slots.Map) {
	if !p.n.Sharded() || !rules.OrFirst(m.Level).Has(rules.RecoversGroups) {
		return
	}
	if !p.regrouping.heard.Load() && p.n.ConfirmNewest(m) {
		// Confirm in advance, so that a failover need not wait for it.
		p.regrouping.heard.Store(true)
	}
	for id, g := range p.n.Groups() {
		mg := m.Groups[id]
		if mg == nil || p.n.IsFirstShard(id) {
			continue // The shard is about to be deleted, or shares the control group's voters.
		}
		if term := g.Serving(); term != 0 && m.Superseded(id, term) {
			p.n.Log.Warn("a shard was recovered without the replicas that this node was leading: they have been discarded", "group", id)
			p.n.Spawn(func() { // Exits when the replica has reopened. It then cannot serve.
				if err := p.replicas.Reopen(g); err != nil {
					p.n.Options.Fatal(fmt.Errorf("reopen shard %d: %w", id, err))
				}
			})
		}
		if life, ok := mg.GoesOnAs(p.n.ID()); ok && slots.LifeOf(g.Self()) < life && p.n.ConfirmNewest(m) {
			// The goroutine exits when the replica has reopened.
			p.n.Spawn(func() { p.refound(g, mg, life) })
		}
	}
}

// refound makes the local replica the only member of its group and reopens it as a new incarnation.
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

// refoundFiles rewrites the replica's files. It updates the identity last, so that the next start
// repeats an interrupted attempt.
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
