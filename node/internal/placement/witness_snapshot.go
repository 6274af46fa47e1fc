package placement

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A witness is a Raft voter that stores the log but keeps no data in memory, so it cannot take the
// snapshots that log compaction needs. This file implements both sides of the requests with which
// it downloads them from a data node instead. store/witness_snapshot.go decides when.

// partRequest requests snapshot data from an offset.
type partRequest struct {
	ID     string `json:"id"`
	Offset int64  `json:"offset"`
}

// offerSnapshots registers the services through which witnesses fetch snapshots.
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
		var r partRequest
		if err := json.Unmarshal(req, &r); err != nil {
			return nil, err
		}
		g := p.n.Groups()[core.PlainGroup]
		if g == nil {
			return nil, core.ErrNoReplica
		}
		return p.lent.Part(ctx, g.Replica, from, r.ID, r.Offset)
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
			all = append(all, snapshotSource{p.n.Core, node})
		}
	}
	return all
}

// snapshotSource is a data node whose snapshots this one can fetch.
type snapshotSource struct {
	n  *core.Core
	at *slots.Node
}

// String implements store.SnapshotSource.
func (s snapshotSource) String() string { return s.at.Addr() }

// Newest implements store.SnapshotSource.
func (s snapshotSource) Newest(ctx context.Context) (meta *raft.SnapshotMeta, err error) {
	err = s.n.Call(ctx, s.at.ID, s.at.PeerAddr(), core.SvcNewestSnapshot, struct{}{}, &meta)
	return meta, err
}

// Part implements store.SnapshotSource.
func (s snapshotSource) Part(ctx context.Context, id string, offset int64) ([]byte, error) {
	req, err := json.Marshal(partRequest{id, offset})
	if err != nil {
		return nil, err
	}
	return s.n.Mux.Call(ctx, s.at.ID, s.at.PeerAddr(), core.SvcSnapshotPart, req)
}

// CloseSnapshots closes the snapshots that witnesses are fetching.
func (p *Placement) CloseSnapshots() { p.lent.Close() }
