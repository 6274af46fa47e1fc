package rladmin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file implements the commands "failover" and "migrate".

// failover makes other replicas take over from the given primaries. It ignores "immediate": a new
// primary always has all acknowledged writes, so there is nothing to wait for.
func failover(c *call) error {
	if err := c.needs("shard"); err != nil {
		return err
	}
	ids, err := remote.ShardIDs(c.values["shard"])
	if err != nil {
		return err
	}
	v, err := c.Client.Look(c)
	if err != nil {
		return err
	}
	databases := v.DatabasesOf(ids)
	if c.has("db") {
		d, err := c.Client.Find(c, c.value("db"))
		if err != nil {
			return err
		}
		if slices.ContainsFunc(databases, func(id int) bool { return id != d.ID }) {
			return fmt.Errorf("not all of these shards belong to db:%d: run status shards to see each shard's database", d.ID)
		}
	}
	if err := c.Client.MoveShards(c, "failover", remote.Shift{Shards: ids}, databases, quiet); err != nil {
		return err
	}
	c.say("Executing shard fail-over: %s.\nFinished successfully\n", strings.Repeat("O", len(ids)))
	return nil
}

// migrate moves shards to another machine: the listed ones, all shards of a machine, or the
// primaries of a database.
func migrate(c *call) error {
	if err := c.needs("target_node"); err != nil {
		return err
	}
	target, err := nodeID(c.value("target_node"))
	if err != nil {
		return err
	}
	v, err := c.Client.Look(c)
	if err != nil {
		return err
	}
	ids, err := c.chosenShards(v)
	if err != nil {
		return err
	}
	action := ""
	err = c.Client.MoveShards(c, "migrate", remote.Shift{Shards: ids, Target: target, Roles: c.has("all_master_shards")}, v.DatabasesOf(ids), func(text string) {
		if action == "" {
			action = text
			c.say("Monitoring %s\nqueued - migrate_shards\n", text)
			return
		}
		c.say("running - %s\n", text)
	})
	if err != nil {
		return err
	}
	c.say("completed - migrate_shards\nDone\n")
	return nil
}

// chosenShards returns the IDs of the shards that the arguments of migrate select.
func (c *call) chosenShards(v *remote.View) ([]int, error) {
	switch {
	case c.has("shard") && !c.has("all_shards") && !c.has("all_master_shards"):
		return remote.ShardIDs(c.values["shard"])
	case c.has("node") && c.has("all_shards") && !c.has("shard"):
		id, err := nodeID(c.value("node"))
		if err != nil {
			return nil, err
		}
		return listed(v, fmt.Sprintf("node %d has no shards", id), func(s *remote.Shard) bool { return s.Node == strconv.Itoa(id) })
	case c.has("db") && c.has("all_master_shards") && !c.has("shard"):
		d, err := c.Client.Find(c, c.value("db"))
		if err != nil {
			return nil, err
		}
		return listed(v, fmt.Sprintf("db:%d currently has no master", d.ID), func(s *remote.Shard) bool { return s.Database == d.ID && s.Role == "master" })
	}
	return nil, errors.New("specify shard <id>..., node <id> all_shards or db <id> all_master_shards, and then target_node <id>")
}

func listed(v *remote.View, none string, of func(*remote.Shard) bool) ([]int, error) {
	var words []string
	for _, s := range v.Shards {
		if of(s) {
			words = append(words, s.ID)
		}
	}
	if words == nil {
		return nil, errors.New(none)
	}
	return remote.ShardIDs(words)
}
