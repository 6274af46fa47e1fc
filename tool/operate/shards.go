package operate

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
)

// Place has the leaders of the shards be on one node (dense) or on as many as there are (sparse).
func (c *Cluster) Place(ctx context.Context, placement string) error {
	if _, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", "PLACEMENT", placement); err != nil {
		return err
	}
	text := map[string]string{"dense": "One node will shortly be the primary of all shards.", "sparse": "The primaries will shortly be spread evenly over the nodes."}[placement]
	c.report(Event{Action: "shards", Done: true, Text: text})
	return nil
}

// firstDivision says what clients notice of it: see docs/divergence.md.
const firstDivision = "With several shards, commands, transactions and scripts that use keys of more than one are slower, most of all scripts that don't declare their keys. " +
	"Keys with the same {tag} stay together. REPLICAOF is refused."

// Shards has a server divide its keys evenly among so many shards. If that is under way already, it shows it.
func (c *Cluster) Shards(ctx context.Context, count int, o MoveOptions) error {
	s, err := c.newest(ctx)
	if err != nil {
		return err
	}
	if len(underWay(s)) == 0 {
		if s.Mode == "plain" && count > 1 && shardsAfter(s) <= 1 {
			c.notice(Event{Action: "shards", Text: firstDivision})
		}
		if _, err = c.ask(ctx, "", "CLUSTER", "MIGRATION", "SHARDS", strconv.Itoa(count)); err != nil && !strings.Contains(err.Error(), "being moved already") {
			return err // else an answer was lost
		}
		if s, err = c.newest(ctx); err != nil {
			return err
		}
	}
	var moves []string
	for _, mv := range underWay(s) {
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
	through := fmt.Sprintf("The server has %s.", shardsText(count))
	return c.await(ctx, "shards", moves, o.Detach, through, func(s *node.State) error {
		if has := shardsAfter(s); has != count && len(s.Nodes) > 0 { // a server alone that was never divided says nothing of slots
			return fmt.Errorf("the slots have moved, but the server has %s because of a "+
				"concurrent change. Repeat the command to set the number again", shardsText(has))
		}
		return nil
	})
}

func shardsText(shards int) string { return count(shards, "shard") }

// shardsAfter returns among how many groups the slots are divided once all moves under way have ended. It is a pure function.
func shardsAfter(s *node.State) int { return len(slotsAfter(s)) }

// slotsAfter returns how many slots each group has then, for those that have any.
func slotsAfter(s *node.State) map[uint32]int {
	var owner [hashslot.Count]uint32
	for _, g := range s.Groups {
		each(g.Slots, func(slot int) { owner[slot] = g.ID })
	}
	for _, mv := range underWay(s) {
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
