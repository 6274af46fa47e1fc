package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file implements "quorate cluster move". A move is a migration of hash slots and their keys
// to another shard. The cluster performs it, and this client only starts, controls and polls it. A
// slot counts as being on the node that is the preferred leader of its shard.

// MoveOptions configure a slot migration.
type MoveOptions struct {
	Rate   int64 // Bytes per second for each source shard. 0 means no limit; negative keeps it.
	Detach bool  // Return without waiting for the migration.
}

// ParseSlots parses slots and ranges, such as "0-100 200,300-400".
func ParseSlots(words []string) ([]slots.Range, error) {
	var in [hashslot.Count]bool
	for _, word := range strings.FieldsFunc(strings.Join(words, " "), func(r rune) bool { return r == ' ' || r == ',' }) {
		from, to, both := strings.Cut(word, "-")
		if !both {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, 32)
		last, lerr := strconv.ParseUint(to, 10, 32)
		if err != nil || lerr != nil || first > last || last >= hashslot.Count {
			return nil, fmt.Errorf("invalid slot range %s: expected slots from 0 to %d, such as 0-100", printable(word), hashslot.Count-1)
		}
		for s := first; s <= last; s++ {
			in[s] = true
		}
	}
	ranges := slots.RangesWhere(func(slot int) bool { return in[slot] })
	if ranges == nil {
		return nil, errors.New("no slots specified: give a range, such as 0-100")
	}
	return ranges, nil
}

// Move migrates slots and their keys to a node. For slots that are already migrating there, it
// follows the existing migration.
func (c *Cluster) Move(ctx context.Context, ranges []slots.Range, to string, o MoveOptions) error {
	s, n, err := c.named(ctx, to)
	if err != nil {
		return err
	}
	if master := byID(s, n.ReplicaOf); master != nil {
		return fmt.Errorf("%s is a replica and serves no slots of its own: specify its primary, %s", n.Address, master.Address)
	}
	if s.Placement == string(slots.Dense) && n.ID != leadsMost(s) {
		return errors.New(`with "--placement dense", one node is the primary of all shards, so moved slots would return to ` +
			`it: run "quorate cluster shards N --placement sparse" to spread the shards over the nodes`)
	}
	var left [hashslot.Count]bool // Slots that are neither on the node nor migrating to it.
	each(ranges, func(slot int) { left[slot] = true })
	for _, g := range s.Groups {
		if g.Preferred == n.ID {
			each(g.Slots, func(slot int) { left[slot] = false })
		}
	}
	var moves []string
	for _, mv := range activeMoves(s) {
		mine := false
		each(mv.Slots, func(slot int) {
			if mv.To == n.ID && left[slot] {
				left[slot], mine = false, true
			}
		})
		if !mine {
			continue
		}
		if moves = append(moves, mv.ID); o.Rate >= 0 && o.Rate != mv.RateLimit {
			if err := c.limit(ctx, mv.ID, o.Rate); err != nil {
				return err
			}
		}
	}
	if rest := slots.RangesWhere(func(slot int) bool { return left[slot] }); rest != nil {
		id, err := c.begin(ctx, n, rest, o)
		if err != nil {
			return err
		}
		moves = append(moves, id)
	}
	return c.await(ctx, "move", moves, o.Detach, fmt.Sprintf("All of these slots are on %s.", n.Address), nil)
}

// leadsMost returns the ID of the primary with the most slots, or "" if no node has any.
func leadsMost(s *node.State) (id string) {
	most := 0
	for _, n := range s.Nodes {
		if n.Slots > most {
			id, most = n.ID, n.Slots
		}
	}
	return id
}

// begin starts a migration at the destination node, and returns its ID.
func (c *Cluster) begin(ctx context.Context, to *node.NodeState, ranges []slots.Range, o MoveOptions) (string, error) {
	args := []string{"CLUSTER", "MIGRATION", "IMPORT"}
	for _, r := range ranges {
		args = append(args, strconv.Itoa(r.First), strconv.Itoa(r.Last))
	}
	id, err := c.askAt(ctx, c.addressOf(to), args...)
	if err != nil && strings.Contains(err.Error(), "is being moved already") {
		err = fmt.Errorf(`%w: wait for that move to finish, or cancel it with "quorate cluster move --cancel ID"`, err)
	}
	if err == nil && o.Rate > 0 {
		err = c.limit(ctx, id, o.Rate)
	}
	return id, err
}

// limit sets a migration's rate limit in bytes per second.
func (c *Cluster) limit(ctx context.Context, id string, rate int64) error {
	_, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", "RATE", "ID", id, strconv.FormatInt(rate, 10))
	return err
}

// await waits for the migrations, unless detach is set, and then reports doneText. If check is not
// nil, it validates the final state.
func (c *Cluster) await(ctx context.Context, action string, moves []string, detach bool, doneText string, check func(*node.State) error) error {
	if detach && len(moves) > 0 {
		c.report(Event{Action: action, Done: true, Text: `The slots are moving in the background. "quorate cluster status" ` +
			`shows the progress, and "quorate cluster move --cancel ` + moves[0] + `" cancels the move.`})
		return nil
	}
	e, err := c.follow(ctx, action, moves, check)
	if err == nil {
		c.moved(e, doneText)
	}
	return err
}

// moved reports the end of the migrations, with the totals in e.
func (c *Cluster) moved(e Event, doneText string) {
	e.Done = true
	if e.Text = doneText; e.Total > 0 {
		e.Text += fmt.Sprintf(" Moved: %s, %s.", count(e.Total, "slot"), count(int(e.Keys), "key"))
	}
	c.report(e)
}

// follow shows progress until the migrations end, and returns their totals. check is as in await.
func (c *Cluster) follow(ctx context.Context, action string, moves []string, check func(*node.State) error) (last Event, err error) {
	var p pace
	err = c.until(ctx, "", func(s *node.State) (bool, error) {
		var there []*node.MoveState
		ended := 0
		for _, id := range moves {
			i := slices.IndexFunc(s.Moves, func(mv *node.MoveState) bool { return mv.ID == id })
			if i < 0 { // The slot map keeps only the most recent finished migrations.
				ended++
				continue
			}
			mv := s.Moves[i]
			switch mv.State {
			case "completed":
				ended++
			case "cancelled", "failed":
				return true, fmt.Errorf("the move of %d slots ended (%s) after %d had moved; those stay "+
					"with their new owner. %s. Repeat the command to move the rest",
					mv.Total, mv.State, mv.Total-mv.Left, orDash(cut(mv.Error, 300)))
			}
			there = append(there, mv)
		}
		last = moving(action, there, &p)
		switch {
		case ended == len(moves) && check != nil:
			return true, check(s)
		case ended == len(moves):
			return true, nil
		}
		c.report(last)
		return false, nil
	})
	return last, err
}

// Steer applies how (PAUSE, RESUME or CANCEL) to the active migration whose ID starts with name.
func (c *Cluster) Steer(ctx context.Context, name, how string) error {
	s, err := c.confirmedState(ctx)
	if err != nil {
		return err
	}
	var found []*node.MoveState
	for _, mv := range activeMoves(s) {
		if strings.HasPrefix(mv.ID, strings.ToLower(name)) {
			found = append(found, mv)
		}
	}
	if len(found) != 1 {
		return fmt.Errorf(`%s in progress have an ID that begins with %s: "quorate cluster status" lists the moves`, count(len(found), "move"), printable(name))
	}
	if _, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", how, "ID", found[0].ID); err != nil {
		return err
	}
	text := map[string]string{"PAUSE": "The move is paused.", "RESUME": "The move has resumed.", "CANCEL": "The move is canceled. Slots that have already moved stay on the new node."}[how]
	c.report(Event{Action: "move", Done: true, Text: text})
	return nil
}
