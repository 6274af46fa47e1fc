package placement

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// A witness is a Raft voter that stores the log but keeps no data in memory, so it cannot take the
// snapshots that log compaction needs. This file serves the requests with which it downloads them
// from a data node instead. store/witness_snapshot.go decides when. A halted replica uses them too.

// offerSnapshots registers the services through which witnesses and halted replicas fetch snapshots.
func (p *Placement) offerSnapshots() {
	p.n.Mux.Handle(core.SvcNewestSnapshot, func(context.Context, string, []byte) ([]byte, error) {
		g := p.n.Groups()[core.PlainGroup]
		if g == nil {
			return nil, core.ErrNoReplica
		}
		meta, err := g.NewestSnapshot()
		if err != nil {
			return nil, err
		}
		return json.Marshal(meta)
	})
	p.n.Mux.Handle(core.SvcSnapshotPart, func(ctx context.Context, from string, req []byte) ([]byte, error) {
		r := core.PartRequest{Group: core.PlainGroup}
		if err := json.Unmarshal(req, &r); err != nil {
			return nil, err
		}
		g := p.n.Groups()[r.Group]
		if g == nil {
			return nil, core.ErrNoReplica
		}
		return p.lent.Part(ctx, g.Replica, fmt.Sprint(from, "/", r.Group), r.ID, r.Offset)
	})
}

// snapshotSources returns the data nodes from which a witness can fetch snapshots.
func (p *Placement) snapshotSources() (all []store.SnapshotSource) {
	m := p.n.Map()
	mg := m.Groups[core.PlainGroup]
	if mg == nil {
		return nil
	}
	for _, id := range mg.Members {
		if node := m.Nodes[id]; node != nil && !node.Witness && !node.Failed {
			all = append(all, core.SnapshotSource{From: p.n.Core, At: node, Group: core.PlainGroup})
		}
	}
	return all
}

// CloseSnapshots closes the snapshots that witnesses are fetching.
func (p *Placement) CloseSnapshots() { p.lent.Close() }
