package placement

import (
	"context"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A server can become a witness, and a data node again, at run time (quorate-witness). It keeps its
// files and its vote, and forwards its clients' commands to the leader. A third node thus protects
// two others without needing their memory, and can replace a lost one without copying data.
//
// The wanted role is local configuration, and the slot map records the actual role. Peers must not
// treat a witness as a leader, and two data nodes must remain. The map therefore changes first when
// a node becomes a witness, and last when it stops being one.
//
// The alternative is a witness without clients, like a Sentinel's, behind a proxy. Each role change
// would then move a port between processes and close its connections.

// witnessRole is the reconcile loop's state for role changes.
type witnessRole struct {
	first   time.Time // When the loop first had a slot map.
	refusal string    // The last logged refusal.
}

// mapWithin is how long a configured witness waits at startup for a map that confirms its role.
// Older maps are replayed first, and would make it load all data.
const mapWithin = 5 * time.Second

// ReconcileRole takes the next step towards the configured role, and reports whether to run a
// witness, data replicas, or neither yet.
func (p *Placement) ReconcileRole(ctx context.Context, m *slots.Map) (witness, data bool) {
	n := p.n
	if p.role.first.IsZero() {
		p.role.first = time.Now()
	}
	self, id, g, w := m.Nodes[n.ID()], n.Identity(), n.Groups()[core.PlainGroup], n.WitnessReplica()
	switch {
	case n.Options.Witness: // A Sentinel's witness never changes its role.
		return true, false
	case p.replicas.IsBusy(core.PlainGroup):
		return false, true
	case self == nil || !p.replicas.ShouldHave(&id, m, core.PlainGroup):
		return w != nil, w == nil
	case !n.WantsToWitness():
		// The node stops being a witness in the map only after it has replayed its log.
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
		// An empty replica can vote, so only a map that is confirmed as the newest may create one.
		return w != nil || id.Groups[core.PlainGroup] || n.ConfirmNewest(m), false
	case g == nil && w == nil && id.Groups[core.PlainGroup] && time.Since(p.role.first) < mapWithin && !n.ConfirmNewest(m):
		return false, false // See mapWithin.
	}
	p.announceRole(ctx, true)
	return w != nil, w == nil
}

// announceRole records in the slot map whether this node is a witness.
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

// dropData closes the in-memory replica once another node leads, and reports whether it did.
func (p *Placement) dropData(ctx context.Context, g *store.Group) bool {
	if g.Leading() {
		ctx, cancel := context.WithTimeout(ctx, p.n.Allowing(2*time.Second))
		defer cancel()
		if err := g.TransferToAny(ctx); err != nil {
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

// LeaveWitnessing loads a witness's data into memory while it keeps voting, and then closes the
// witness replica. It does nothing on other nodes.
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
