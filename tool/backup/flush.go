package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file empties the target server for "quorate restore --flush" when the data cannot be
// replaced atomically, for example on Redis. restore_commands.go then writes the keys one by one.

// flush deletes all keys and function libraries.
func (t *topology) flush(ctx context.Context) error {
	for _, command := range [][]string{{"FLUSHALL"}, {"FUNCTION", "FLUSH"}} {
		if err := t.flushWith(ctx, command); err != nil {
			return fmt.Errorf("%w (the server's data may have been deleted: run the restore again)", err)
		}
	}
	return nil
}

// flushWith runs a command in all shards. In a cluster, a node flushes only the shards that
// it leads, so a round can miss a shard whose primary changes. Such a round is repeated.
func (t *topology) flushWith(ctx context.Context, command []string) error {
	for since := time.Now(); ; {
		var before []string
		err := t.everywhere(ctx, func() { before = t.leadership(ctx) }, func(c *conn) error {
			_, err := c.do(command...)
			return err
		})
		if err != nil || !t.isCluster() {
			return err
		}
		if err = t.refresh(ctx); err == nil && slices.Equal(before, t.leadership(ctx)) {
			return nil
		}
		if !again(ctx, since, patience) {
			return errors.Join(errors.New("cannot confirm that all shards were flushed: retry when no slots or primaries are moving"), err)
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
