package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Shift is the body of POST /v1/shards/actions/migrate and /v1/shards/actions/failover.
type Shift struct {
	Shards []int `json:"shard_uids"`
	Target int   `json:"target_node_uid,omitempty"`
	Roles  bool  `json:"preserve_roles,omitempty"` // primaries stay primaries on the target
}

// MoveShards starts a migration or failover (what is "migrate" or "failover"), and waits until the
// given databases are active again. tell receives the action's ID first, then progress messages.
func (c *Client) MoveShards(ctx context.Context, what string, to Shift, databases []int, tell Notify) error {
	var begun struct {
		Action string `json:"action_uid"`
	}
	if err := c.Ask(ctx, http.MethodPost, "/v1/shards/actions/"+what, to, &begun); err != nil {
		return err
	}
	tell(begun.Action)
	for _, id := range databases {
		if _, err := c.awaitReady(ctx, id, tell); err != nil {
			return err
		}
	}
	return nil
}

// ShardIDs parses shard IDs of the form 101 or, as in the status tables, redis:101.
func ShardIDs(words []string) (ids []int, err error) {
	for _, word := range words {
		id, err := strconv.Atoi(strings.TrimPrefix(word, "redis:"))
		if err != nil || id < 1 {
			return nil, fmt.Errorf("invalid shard ID %q: expected a number, such as 101, as shown by status", Clean(word))
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// DatabasesOf returns the IDs of the databases that the given shards belong to.
func (v *View) DatabasesOf(shards []int) (all []int) {
	for _, s := range v.Shards {
		// The manager always sends numeric IDs.
		if id, _ := strconv.Atoi(s.ID); slices.Contains(shards, id) && !slices.Contains(all, s.Database) {
			all = append(all, s.Database)
		}
	}
	return all
}
