package placement

import (
	"context"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A server can be a witness, too, and stop being one, while it runs (quorate-witness). It keeps its files and its vote, and has its clients' commands run by
// the leader, as nodes do that lack a shard. So a third node makes two safe without their memory, and takes the place of one that is lost without asking
// anybody for the data.
//
// The operator's wish is the node's own, and the map says how far that is: others mustn't take a witness for a leader, and there have to be two nodes with
// data. So the map hears first of a node that becomes a witness, and last of one that stops being one.
//
// The other design was a witness without clients, as a Sentinel's, with something in front that passes them on. Then each change of the role would move a
// port from one process to another, and end the connections there.

// witnessRole is what the reconcile loop remembers of it.
type witnessRole struct {
	first   time.Time // when it first had a map
	refusal string    // that was logged last
}

// mapWithin is how long a node that is to be a witness waits at its start for a map that says so. Older ones come first, by which it would load all data.
const mapWithin = 5 * time.Second

// ReconcileRole takes the next step to the role that is wanted, and says what is to run now: a witness, replicas with data, or nothing yet.
func (p *Placement) ReconcileRole(ctx context.Context, m *slots.Map) (witness, data bool) {
	n := p.n
	if p.role.first.IsZero() {
		p.role.first = time.Now()
	}
	self, id, g, w := m.Nodes[n.ID()], n.Identity(), n.Groups()[core.PlainGroup], n.WitnessReplica()
	switch {
	case n.Options.Witness:
		return true, false
	case p.replicas.IsBusy(core.PlainGroup):
		return false, true
	case self == nil || !p.replicas.ShouldHave(&id, m, core.PlainGroup):
		return w != nil, w == nil
	case !n.WantsToWitness():
		if g != nil && self.Witness {
			if _, through := g.Startup.Replaying(); through {
				p.announceRole(ctx, false)
			}
		}
		return false, true
	case self.Witness && g != nil:
		gone := p.dropData(ctx, g)
		return gone, !gone
	case self.Witness:
		return w != nil || id.Groups[core.PlainGroup] || n.ConfirmNewest(m), false // only the newest map begins a replica
	case g == nil && w == nil && id.Groups[core.PlainGroup] && time.Since(p.role.first) < mapWithin && !n.ConfirmNewest(m):
		return false, false
	}
	p.announceRole(ctx, true)
	return w != nil, w == nil
}

// announceRole has the map say whether this node is a witness.
func (p *Placement) announceRole(ctx context.Context, witness bool) {
	change := slots.Change{Witness: &slots.Witnessing{Node: p.n.ID(), On: witness}}
	if _, err := p.n.Map().With(&change); err != nil {
		if err.Error() != p.role.refusal {
			p.n.Log.Warn("this node keeps its data in memory despite quorate-witness", "reason", err)
		}
		p.role.refusal = err.Error()
		return
	}
	p.role.refusal = ""
	p.n.TryPropose(ctx, change)
}

// dropData closes the replica that has the data in memory, once another one leads, and reports whether it has.
func (p *Placement) dropData(ctx context.Context, g *store.Group) bool {
	if g.Leading() {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if err := g.HandOver(ctx); err != nil {
			p.n.Log.Debug("cannot transfer leadership before becoming a witness", "error", err)
		}
		p.n.Wake()
		return false
	}
	if !p.replicas.ClaimReplica(g) {
		return false
	}
	defer p.replicas.ReleaseReplica(core.PlainGroup)
	p.replicas.Hide(g)
	if err := g.Close(); err != nil {
		p.n.Log.Warn("closing a replica", "group", core.PlainGroup, "error", err)
	}
	g.Startup.Drop()
	p.n.Log.Info("this node is a witness: it votes and stores the data on disk, but not in memory")
	return true
}

// LeaveWitnessing loads the data of a witness into memory, while it goes on voting, and closes it then. It does nothing if this node is none.
func (p *Placement) LeaveWitnessing(o *store.GroupOptions) {
	w := p.n.WitnessReplica()
	if w == nil {
		return
	}
	began := time.Now()
	p.n.Log.Info("this witness is loading its data from its own files")
	if err := w.Preload(o); err != nil && !p.n.Stopping() {
		p.n.Log.Warn("cannot load the data while running as a witness: the node does not vote until loading finishes", "error", err)
	}
	if p.n.TakeWitness(w) {
		if err := w.Close(); err != nil {
			p.n.Log.Warn("closing a replica", "group", core.PlainGroup, "error", err)
		}
	}
	p.n.Log.Info("this node is no longer a witness", "took", time.Since(began).Round(time.Millisecond))
}
