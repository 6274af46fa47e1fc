package control

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// The shards of a database: how many there are, and which machines lead them. The server changes both while clients use it, by itself once it was
// told, so the manager only compares and waits.

// gathersFor is how long is waited for leaders to be where they are wanted. A machine that is away or was just restarted may keep them elsewhere
// for longer, and nothing is wrong with the database then.
const gathersFor = 30 * time.Second

// divide has a database's keys be divided among as many shards as are wanted, and led where they are.
func (b *Databases) divide(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) error {
	if left, total := now.Moving(); left > 0 {
		return Later(fmt.Sprintf("resharding: %d of %d slots left to move", left, total))
	}
	placement := "sparse"
	if d.Wanted.Dense {
		placement = "dense"
	}
	// A cluster that was never told also lacks groups for masters without slots.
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
	if !now.Placed(d.Wanted.Dense) && time.Since(d.Changed) < gathersFor {
		return Later("moving the primaries of its shards")
	}
	return nil
}

// unite has a database that gives up its copies have one shard until they are gone: two nodes can't have several. Then divide makes them again.
func (b *Databases) unite(ctx context.Context, s *state.State, d *state.Database, now *shards.Layout, at *state.Member) error {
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
