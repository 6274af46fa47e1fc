package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

// errUnsettled is returned if primaries or slots moved during every round of inAllShards.
var errUnsettled = errors.New("cannot confirm that all shards were reached: retry when no slots or primaries are moving")

// inAllShards is like everywhere, for commands that must reach every shard. In a cluster, a node
// runs them only in its own shards, so a round can miss a shard whose primary changes. Such a
// round is repeated.
func (t *topology) inAllShards(ctx context.Context, begin func(), do func(c *conn) error) error {
	for since := time.Now(); ; {
		var before []string
		err := t.everywhere(ctx, func() {
			before = t.leadership(ctx)
			begin()
		}, do)
		if err != nil || !t.isCluster() {
			return err
		}
		if err = t.refresh(ctx); err == nil && slices.Equal(before, t.leadership(ctx)) {
			return nil
		}
		if !again(ctx, since, patience) {
			return errors.Join(errUnsettled, err)
		}
	}
}

// leadership returns a value that changes when a shard changes its primary. It includes each node's
// epoch, because a primary may move away and back.
func (t *topology) leadership(ctx context.Context) []string {
	if !t.isCluster() {
		return nil
	}
	state := t.owners()
	for _, addr := range t.servers() {
		info, _ := t.access.ask(ctx, addr, []string{"CLUSTER", "INFO"}) // The user may lack the permission.
		_, rest, _ := strings.Cut(info, "cluster_current_epoch:")
		epoch, _, _ := strings.Cut(rest, "\n")
		state = append(state, epoch)
	}
	return state
}

// owners returns the address of each slot's primary.
func (t *topology) owners() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.owner[:])
}
