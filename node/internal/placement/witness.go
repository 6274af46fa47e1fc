package placement

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A witness gives two plain-mode data nodes a third vote. It is a normal cluster member with a
// replica of the control group. For the shard, it runs a store.Witness. That is not part of
// Core.Groups, so code that looks there for data or a serving leader never finds it.

// Witness reports whether this node is a Sentinel's witness, which votes but has no data in memory
// and serves no clients.
func (p *Placement) Witness() bool { return p.n.Options.Witness }

// IsWitness reports whether the map lists a member as a witness.
func (p *Placement) IsWitness(id raft.ServerID) bool {
	node := p.n.Map().Nodes[slots.NodeOf(string(id))]
	return node != nil && node.Witness
}

// RunWitness opens the witness replica when the map assigns it, and deletes it when it is
// unassigned.
func (p *Placement) RunWitness(m *slots.Map) {
	mg := m.Groups[core.PlainGroup]
	if mg == nil {
		return
	}
	id := p.n.Identity()
	keeps := p.replicas.ShouldHave(&id, m, core.PlainGroup)
	gone := id.Groups[core.PlainGroup] && mg.Had(p.n.ID(), id.Life(core.PlainGroup))
	w := p.n.WitnessReplica()
	switch {
	case gone:
		p.n.Log.Info("removing a replica that is no longer assigned to this node", "group", core.PlainGroup)
		if w != nil {
			p.n.SetWitness(nil)
			if err := w.Close(); err != nil {
				p.n.Log.Warn("closing a replica", "group", core.PlainGroup, "error", err)
			}
		}
		if err := p.replicas.Forget(core.PlainGroup); err != nil {
			p.n.Log.Warn("deleting a replica", "group", core.PlainGroup, "error", err)
		}
	case keeps && w == nil:
		if err := p.openWitness(); err != nil && !p.n.Stopping() {
			p.n.Options.Fatal(err)
		}
	}
}

// openWitness opens the witness replica. That is fast, because it loads no data.
func (p *Placement) openWitness() error {
	skip, err := datadir.ReadPoison(filepath.Join(p.replicas.DirOf(core.PlainGroup), datadir.PoisonFile))
	if err != nil {
		return err
	}
	files, _, err := p.replicas.OpenFiles(core.PlainGroup, 1)
	if err != nil {
		return err
	}
	t := core.NewLink(p.n.Mux, core.PlainGroup, 1)
	o := store.WitnessOptions{Sources: p.snapshotSources, Replica: p.n.ReplicaOptions(core.PlainGroup)}
	o.Replica.Files, o.Replica.Transport, o.Replica.Witness, o.Replica.LeftOut = files, t, p.IsWitness, skip
	if p.n.Options.Group != nil { // The log options also apply to a witness.
		g := store.GroupOptions{Replica: o.Replica}
		p.n.Options.Group(&g)
		o.Replica, o.SnapshotBytes = g.Replica, g.SnapshotBytes
	}
	w, err := store.OpenWitness(o)
	if err != nil {
		return errors.Join(err, t.Close(), files.Close())
	}
	p.n.SetWitness(w)
	return nil
}

// LeadAsWitness reconciles the members while a witness leads because no data node can. For example,
// a data node that has lost its disk returns with a new ID, and cannot lead until it has synced and
// replaced its former ID as a voter.
func (p *Placement) LeadAsWitness(ctx context.Context, m *slots.Map) {
	w, mg := p.n.WitnessReplica(), m.Groups[core.PlainGroup]
	if w != nil && w.Serving() != 0 && mg != nil {
		if !p.ReconcileMembers(ctx, m, w.Replica, mg.Members, core.VoterCount(w.Replica)) {
			p.ReconcileVoters(ctx, m, w.Replica, "") // A learner needs a vote before it can lead.
		}
	}
}
