package main

import (
	"context"
	"errors"
)

// shardsTarget is three nodes that are one server in plain mode with several groups. Clients are at all nodes, as they don't know which group
// has their keys.
type shardsTarget struct {
	clustered
	groups int
	pool   *keyPool
}

func (t *shardsTarget) Shards() int      { return 1 }
func (t *shardsTarget) MaxPipeline() int { return maxPipeline }

// Start implements target.
func (t *shardsTarget) Start(ctx context.Context) error {
	if err := t.clustered.Start(ctx); err != nil || t.groups == 1 {
		return err
	}
	if err := t.cluster.Divide(ctx, t.groups); err != nil {
		return errors.Join(err, t.Stop())
	}
	return nil
}

// Dial implements target.
func (t *shardsTarget) Dial(ctx context.Context, i int) (client, error) {
	if t.pool == nil {
		t.pool = newKeyPool(func(string) bool { return true })
	}
	return t.dialRESP(ctx, t.cluster.Addr(i%t.cluster.Len()), t.pool, false)
}
