package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Shift says which shards are to go where: the fields of POST /v1/shards/actions/migrate and failover.
type Shift struct {
	Shards []int `json:"shard_uids"`
	Target int   `json:"target_node_uid,omitempty"`
	Roles  bool  `json:"preserve_roles,omitempty"` // masters are masters there, too
}

// MoveShards has shards go to a machine ("migrate"), or other copies lead in their place ("failover"), and returns when their databases are done with
// it. tell gets the action's ID first, and then how far it is.
func (c *Client) MoveShards(ctx context.Context, what string, to Shift, databases []int, tell Notify) error {
	var begun struct {
		Action string `json:"action_uid"`
	}
	if err := c.Ask(ctx, http.MethodPost, "/v1/shards/actions/"+what, to, &begun); err != nil {
		return err
	}
	tell(begun.Action)
	for _, id := range databases {
		if _, err := c.ready(ctx, id, tell); err != nil {
			return err
		}
	}
	return nil
}

// ShardIDs reads numbers of shards: 101 or, as the tables show them, redis:101.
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

// DatabasesOf returns those that have some shards.
func (v *View) DatabasesOf(shards []int) (all []int) {
	for _, s := range v.Shards {
		if id, _ := strconv.Atoi(s.ID); slices.Contains(shards, id) && !slices.Contains(all, s.Database) { // the manager writes numbers
			all = append(all, s.Database)
		}
	}
	return all
}
