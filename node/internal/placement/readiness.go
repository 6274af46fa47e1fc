package placement

import (
	"cmp"
	"context"
	"fmt"

	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/store"
)

// This file decides whether a node's replicas are up to date, for the HTTP probe /ready and for the
// status field cluster_complete. They tell an operator when a node has recovered from a restart.

// CheckReady returns nil if all replicas of this node have caught up with their primaries and have
// built their indexes. It asks the primaries.
func (p *Placement) CheckReady(ctx context.Context) error {
	replicas, err := p.loadedReplicas()
	errs := make([]error, len(replicas))
	shardrpc.Each(len(replicas), func(i int) { errs[i] = inGroup(replicas[i], replicas[i].CheckCaughtUp(ctx)) })
	if err := cmp.Or(err, cmp.Or(errs...)); err != nil {
		return err
	}
	return p.unready() // The entries that were just applied may have started a build.
}

// unready is like CheckReady, but does not ask the primaries how far the replicas are behind. That
// is enough for cluster_complete, because each leader checks the positions of its followers for its
// own report.
func (p *Placement) unready() error {
	replicas, err := p.loadedReplicas()
	for _, r := range replicas {
		err = cmp.Or(err, inGroup(r, r.Behind()))
	}
	return err
}

// loadedReplicas returns the replicas that this node should have, or an error if one of them is
// missing, is loading, or is building an index.
func (p *Placement) loadedReplicas() (all []*store.Replica, err error) {
	groups, err := p.files.CompleteGroups()
	// A Sentinel's witness is assigned a replica but never loads its data, so that is no error.
	if err != nil && !p.n.Options.Witness {
		return nil, err
	}
	for _, g := range groups {
		if g.Search.Building() {
			return nil, fmt.Errorf("the replica of shard %d is building a search index", g.ID())
		}
		all = append(all, g.Replica)
	}
	if w := p.n.WitnessReplica(); w != nil {
		all = append(all, w.Replica)
	}
	if c := p.n.Control(); c != nil {
		all = append(all, c)
	}
	return all, nil
}

func inGroup(r *store.Replica, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("group %d: %w", r.ID(), err)
}
