package node

import (
	"context"
	"errors"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A witness in a cluster of plain mode: a node that makes two data nodes a quorum of three. It belongs to the cluster as all nodes do,
// with a replica of the control group like theirs. Of the one data group it has a store.Witness, which isn't among
// the node's groups: whoever looks there for data or for a leader that serves finds none.

var (
	errWitnessInCluster = errors.New("a witness can vote only in a single-shard server in plain mode, but this cluster has hash slots")
	errWitnessTooEarly  = errors.New("this cluster's feature level does not support witnesses: upgrade all nodes, or raise quorate-feature-level")
)

// Witness reports whether this node votes without having data. It is a Sentinel's, and serves no clients.
func (p *Placement) Witness() bool { return p.n.opt.Witness }

// mayWitness returns why a node can't become a member, if it is a witness. A server that can't be one yet comes as a usual node.
func (bt *Bootstrap) mayWitness(who *slots.Node) error {
	switch {
	case !who.Witness:
		return nil
	case who.Serves && (!bt.n.oneServer() || bt.n.Map().TakesWitness() != nil):
		who.Witness, who.Serves = false, false // it has its data until it can be one
	case !bt.n.oneServer():
		return errWitnessInCluster
	case !rules.OrFirst(bt.n.Map().Level).Has(rules.TakesInNodes):
		return errWitnessTooEarly
	}
	return nil
}

// isWitness reports whether the map has a member as a witness.
func (p *Placement) isWitness(id raft.ServerID) bool {
	node := p.n.Map().Nodes[slots.NodeOf(string(id))]
	return node != nil && node.Witness
}

// runWitness starts the replica of a witness when the map gives it one, and deletes it when it has been taken away.
func (p *Placement) runWitness(m *slots.Map) {
	mg := m.Groups[plainGroup]
	if mg == nil {
		return
	}
	id := p.n.identity()
	keeps := p.replicas.keeps(&id, m, plainGroup)
	gone := id.Groups[plainGroup] && mg.Had(p.n.ID(), id.Life(plainGroup))
	w := p.n.witnessReplica()
	switch {
	case gone:
		p.n.log.Info("removing a replica that is no longer assigned to this node", "group", plainGroup)
		if w != nil {
			p.n.setWitness(nil)
			if err := w.Close(); err != nil {
				p.n.log.Warn("closing a replica", "group", plainGroup, "error", err)
			}
		}
		if err := p.replicas.forget(plainGroup); err != nil {
			p.n.log.Warn("deleting a replica", "group", plainGroup, "error", err)
		}
	case keeps && w == nil:
		if err := p.openWitness(); err != nil && !p.n.stopping() {
			p.n.opt.Fatal(err)
		}
	}
}

// openWitness opens the replica of a witness. That takes no longer than a look at its log.
func (p *Placement) openWitness() error {
	files, _, err := p.replicas.files(plainGroup, 1)
	if err != nil {
		return err
	}
	t := newLink(p.n.mux, plainGroup, 1)
	o := store.WitnessOptions{Sources: p.snapshotSources,
		Replica: store.ReplicaOptions{Group: plainGroup, NodeID: p.n.ID(), Files: files, Disk: p.n.disk, Transport: t, Witness: p.isWitness,
			Logger: p.n.log.Named("group-" + strconv.Itoa(int(plainGroup))), Timeout: p.n.opt.Timeout, Silence: p.n.silence, OnLeaderKnown: p.n.Pace.Stir}}
	if p.n.opt.Group != nil { // what it says of the log holds for a witness, too
		g := store.GroupOptions{Replica: o.Replica}
		p.n.opt.Group(&g)
		o.Replica, o.SnapshotBytes = g.Replica, g.SnapshotBytes
	}
	w, err := store.OpenWitness(o)
	if err != nil {
		return errors.Join(err, t.Close(), files.Close())
	}
	p.n.setWitness(w)
	return nil
}

// leadAsWitness does what the group needs of its leader while no data node can lead: one that has lost its disk gets the vote of
// its former self first.
func (p *Placement) leadAsWitness(ctx context.Context, m *slots.Map) {
	w, mg := p.n.witnessReplica(), m.Groups[plainGroup]
	if w != nil && w.Serving() != 0 && mg != nil {
		if !p.fixMembers(ctx, m, w.Replica, mg.Members, votesOf(w.Replica)) {
			p.fixVotes(ctx, m, w.Replica, "") // a data node that learns needs its vote to lead
		}
	}
}
