package operate

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
)

// Place sets the placement policy for primaries: dense (on one node) or sparse (spread evenly).
func (c *Cluster) Place(ctx context.Context, placement string) error {
	if _, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", "PLACEMENT", placement); err != nil {
		return err
	}
	text := map[string]string{"dense": "One node will shortly be the primary of all shards.", "sparse": "The primaries will shortly be spread evenly over the nodes."}[placement]
	c.report(Event{Action: "shards", Done: true, Text: text})
	return nil
}

// shardingNotice is shown when a plain server goes from one shard to several. See
// docs/divergence.md.
const shardingNotice = "With several shards, commands, transactions and scripts that use keys of more than one are slower, most of all scripts that don't declare their keys. " +
	"Keys with the same {tag} stay together. REPLICAOF is refused."

// Shards divides the slots evenly among count shards. If that migration is already in progress,
// Shards follows it.
func (c *Cluster) Shards(ctx context.Context, count int, o MoveOptions) error {
	s, err := c.confirmedState(ctx)
	if err != nil {
		return err
	}
	if len(activeMoves(s)) == 0 {
		if s.Mode == "plain" && count > 1 && shardsAfter(s) <= 1 {
			c.notice(Event{Action: "shards", Text: shardingNotice})
		}
		// "being moved already" can be the reply to a retry after a lost reply.
		if _, err = c.ask(ctx, "", "CLUSTER", "MIGRATION", "SHARDS", strconv.Itoa(count)); err != nil && !strings.Contains(err.Error(), "being moved already") {
			return err
		}
		if s, err = c.confirmedState(ctx); err != nil {
			return err
		}
	}
	var moves []string
	for _, mv := range activeMoves(s) {
		if to := shardsAfter(s); to != count {
			return fmt.Errorf("a slot migration to %s is in progress: wait for it to finish, "+
				`or cancel it with "quorate cluster move --cancel %.8s"`, shardsText(to), mv.ID)
		}
		if moves = append(moves, mv.ID); o.Rate >= 0 && o.Rate != mv.RateLimit {
			if err := c.limit(ctx, mv.ID, o.Rate); err != nil {
				return err
			}
		}
	}
	doneText := fmt.Sprintf("The server has %s.", shardsText(count))
	return c.await(ctx, "shards", moves, o.Detach, doneText, func(s *node.State) error {
		// A standalone server that was never sharded reports no nodes or slots.
		if has := shardsAfter(s); has != count && len(s.Nodes) > 0 {
			return fmt.Errorf("the slots have moved, but the server has %s because of a "+
				"concurrent change. Repeat the command to set the number again", shardsText(has))
		}
		return nil
	})
}

func shardsText(shards int) string { return count(shards, "shard") }

// shardsAfter returns the number of shards that will have slots after the active migrations.
func shardsAfter(s *node.State) int { return len(slotsAfter(s)) }

// slotsAfter returns each shard's slot count after the active migrations. It omits empty shards.
func slotsAfter(s *node.State) map[uint32]int {
	var owner [hashslot.Count]uint32
	for _, g := range s.Groups {
		each(g.Slots, func(slot int) { owner[slot] = g.ID })
	}
	for _, mv := range activeMoves(s) {
		each(mv.Slots, func(slot int) { owner[slot] = mv.Group })
	}
	groups := map[uint32]int{}
	for _, id := range owner {
		if id != 0 {
			groups[id]++
		}
	}
	return groups
}
