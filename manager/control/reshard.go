package control

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// This file sets a database's shard count and the placement of its primaries. The server makes both
// changes online after one command, so the manager only compares and waits.

// placementTimeout limits the wait for primaries to reach their placement. An unreachable or
// restarted machine can delay that further although the database is healthy.
const placementTimeout = 30 * time.Second

// reshard takes the next step toward the desired shard count and placement of primaries.
func (b *Databases) reshard(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) error {
	if left, total := now.Moving(); left > 0 {
		return Later(fmt.Sprintf("resharding: %d of %d slots left to move", left, total))
	}
	placement := "sparse"
	if d.Wanted.Dense {
		placement = "dense"
	}
	// In cluster mode, set even the default placement: until then, masters without slots have no
	// Raft groups.
	if now.Placement != placement && (now.Placement != "" || d.Wanted.Dense || d.Wanted.Cluster) {
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "MIGRATION", "PLACEMENT", placement}); err != nil {
			return err
		}
		return Later("moving the primaries of its shards")
	}
	if now.Count() != d.Wanted.Shards {
		if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "MIGRATION", "SHARDS", d.Wanted.Shards}); err != nil {
			return err
		}
		return Later("resharding")
	}
	if !now.Placed(d.Wanted.Dense) && time.Since(d.Changed) < placementTimeout {
		return Later("moving the primaries of its shards")
	}
	return nil
}

// mergeShards reduces a database to one shard before its replication is turned off, because the
// intermediate two-node server cannot have several shards. reshard restores the count afterwards.
func (b *Databases) mergeShards(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) error {
	if d.Wanted.Replicated || d.Wanted.Cluster || d.Status != state.Changing || d.Adoption != nil || len(d.Members) < 2 || now.Count() < 2 {
		return nil
	}
	if left, total := now.Moving(); left > 0 {
		return Later(fmt.Sprintf("merging its shards before removing replicas: %d of %d slots left to move", left, total))
	}
	if _, err := b.operate(ctx, s, d, at, []any{"CLUSTER", "MIGRATION", "SHARDS", 1}); err != nil {
		return err
	}
	return Later("merging its shards before removing replicas")
}
