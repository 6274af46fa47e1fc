package core

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
)

// PartRequest is the request of SvcSnapshotPart.
type PartRequest struct {
	ID     string `json:"id"`
	Offset int64  `json:"offset"`
	Group  uint32 `json:"group,omitempty"` // Earlier releases know only the first shard.
}

// SnapshotSource is a node from which this one can fetch the snapshots of a shard.
type SnapshotSource struct {
	From  *Core
	At    *slots.Node
	Group uint32
}

// String implements store.SnapshotSource.
func (s SnapshotSource) String() string { return s.At.Addr() }

// Newest implements store.SnapshotSource for the first shard.
func (s SnapshotSource) Newest(ctx context.Context) (meta *raft.SnapshotMeta, err error) {
	err = s.From.Call(ctx, s.At.ID, s.At.PeerAddr(), SvcNewestSnapshot, struct{}{}, &meta)
	return meta, err
}

// Part implements store.SnapshotSource.
func (s SnapshotSource) Part(ctx context.Context, id string, offset int64) ([]byte, error) {
	req, err := json.Marshal(PartRequest{id, offset, s.Group})
	if err != nil {
		return nil, err
	}
	return s.From.Mux.Call(ctx, s.At.ID, s.At.PeerAddr(), SvcSnapshotPart, req)
}
