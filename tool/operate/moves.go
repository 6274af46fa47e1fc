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

// MoveOptions say how slots move.
type MoveOptions struct {
	Rate   int64 // bytes a second at the most, for each group that gives some; 0: as many as it can; below 0: as it is
	Detach bool  // don't wait
}

// ParseSlots reads slots as people write them: "0-100 200,300-400".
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
			return nil, fmt.Errorf("invalid slot range %s: expected slots from 0 to %d, such as 0-100", plain(word), hashslot.Count-1)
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

// Move moves slots with their keys to a node. If it is under way already, it shows that.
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
	var left [hashslot.Count]bool // what isn't there and not on its way there
	each(ranges, func(slot int) { left[slot] = true })
	for _, g := range s.Groups {
		if g.Preferred == n.ID {
			each(g.Slots, func(slot int) { left[slot] = false })
		}
	}
	var moves []string
	for _, mv := range underWay(s) {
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

// leadsMost returns the node that is the master of most slots, "" if nobody has any.
func leadsMost(s *node.State) (id string) {
	most := 0
	for _, n := range s.Nodes {
		if n.Slots > most {
			id, most = n.ID, n.Slots
		}
	}
	return id
}

// begin begins a move and returns its ID. The node that is to get the slots is asked for it.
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

// limit has a move take no more than so many bytes a second.
func (c *Cluster) limit(ctx context.Context, id string, rate int64) error {
	_, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", "RATE", "ID", id, strconv.FormatInt(rate, 10))
	return err
}

// await waits for moves, and says then what through says. right looks at how the cluster is in the end; nil: it is as it should be.
func (c *Cluster) await(ctx context.Context, action string, moves []string, detach bool, through string, right func(*node.State) error) error {
	if detach && len(moves) > 0 {
		c.report(Event{Action: action, Done: true, Text: `The slots are moving in the background. "quorate cluster status" ` +
			`shows the progress, and "quorate cluster move --cancel ` + moves[0] + `" cancels the move.`})
		return nil
	}
	e, err := c.follow(ctx, action, moves, right)
	if err == nil {
		c.moved(e, through)
	}
	return err
}

// moved says that moves have ended, of which e is the sum.
func (c *Cluster) moved(e Event, through string) {
	e.Done = true
	if e.Text = through; e.Total > 0 {
		e.Text += fmt.Sprintf(" Moved: %s, %s.", count(e.Total, "slot"), count(int(e.Keys), "key"))
	}
	c.report(e)
}

// follow waits for moves and returns what has moved. right is as in await.
func (c *Cluster) follow(ctx context.Context, action string, moves []string, right func(*node.State) error) (last Event, err error) {
	var p pace
	err = c.until(ctx, "", func(s *node.State) (bool, error) {
		var there []*node.MoveState
		ended := 0
		for _, id := range moves {
			i := slices.IndexFunc(s.Moves, func(mv *node.MoveState) bool { return mv.ID == id })
			if i < 0 { // the map remembers the last ones that have ended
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
		case ended == len(moves) && right != nil:
			return true, right(s)
		case ended == len(moves):
			return true, nil
		}
		c.report(last)
		return false, nil
	})
	return last, err
}

// Steer changes how a move goes on, which is named by the first characters of its ID. how is PAUSE, RESUME or CANCEL.
func (c *Cluster) Steer(ctx context.Context, name, how string) error {
	s, err := c.newest(ctx)
	if err != nil {
		return err
	}
	var found []*node.MoveState
	for _, mv := range underWay(s) {
		if strings.HasPrefix(mv.ID, strings.ToLower(name)) {
			found = append(found, mv)
		}
	}
	if len(found) != 1 {
		return fmt.Errorf(`%s in progress have an ID that begins with %s: "quorate cluster status" lists the moves`, count(len(found), "move"), plain(name))
	}
	if _, err := c.ask(ctx, "", "CLUSTER", "MIGRATION", how, "ID", found[0].ID); err != nil {
		return err
	}
	text := map[string]string{"PAUSE": "The move is paused.", "RESUME": "The move has resumed.", "CANCEL": "The move is canceled. Slots that have already moved stay on the new node."}[how]
	c.report(Event{Action: "move", Done: true, Text: text})
	return nil
}
