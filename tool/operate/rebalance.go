package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
)

// Slots move here as operators say, and groups get other leaders by themselves: one node leads all of them, or each as many as the others
// (slots/leaders.go). Both decide how many slots a node has. So where one node is to have all of them nothing moves: it would come back. And
// elsewhere this waits until nodes have their groups, before and after, and looks again.

// rebalances is how often slots move until it says that something works against it.
const rebalances = 5

// leadersRest is for how long the slot map has to stay as it is to show that groups don't get other leaders at the moment, though they could.
const leadersRest = 5 * time.Second

// Rebalance gives all masters slots by their weights, which nodes are named for.
func (c *Cluster) Rebalance(ctx context.Context, weights map[string]float64, dry bool, o MoveOptions) error {
	s, err := c.newest(ctx)
	if err != nil {
		return err
	}
	ids := map[string]float64{}
	for name, w := range weights {
		n, err := find(s, name)
		if err != nil {
			return err
		}
		if !slices.Contains(masters(s), n.ID) {
			return fmt.Errorf("%s cannot take slots: it is down, leaving or a replica", n.Address)
		}
		ids[n.ID] = w
	}
	if s.Placement == string(slots.Dense) {
		return c.staysDense(len(weights) > 0, dry)
	}
	if dry {
		steps, err := plan(s, ids)
		if err != nil {
			return err
		}
		return c.showPlan(s, steps)
	}
	var sum Event
	var moves []string
	for _, mv := range underWay(s) {
		moves = append(moves, mv.ID)
	}
	for round := 0; ; round++ {
		if s, err = c.leadersPlaced(ctx); err != nil {
			return err
		}
		steps, err := plan(s, ids)
		switch {
		case err != nil:
			return err
		case steps == nil && len(moves) == 0:
			sum.Action = "rebalance"
			c.moved(sum, "The slots are balanced.")
			return nil
		case round == rebalances:
			return fmt.Errorf("the slots are still unbalanced after %d rounds of moves, because shards keep "+
				`changing their primaries. "quorate cluster status" shows where the slots are`, rebalances)
		}
		begun, err := c.beginSteps(ctx, s, steps, o)
		if err != nil {
			return err
		}
		if moves = append(moves, begun...); o.Detach {
			return c.await(ctx, "rebalance", moves, true, "", nil)
		}
		last, err := c.follow(ctx, "rebalance", moves, nil)
		if err != nil {
			return err
		}
		moves = nil
		sum.Slots, sum.Total, sum.Keys, sum.Bytes = sum.Slots+last.Slots, sum.Total+last.Total, sum.Keys+last.Keys, sum.Bytes+last.Bytes
	}
}

// staysDense says that nothing moves where one node is to lead all shards.
func (c *Cluster) staysDense(weighted, dry bool) error {
	const why = `one node is the primary of all shards ("--placement dense"), so moved slots would return to it. ` +
		`Run "quorate cluster shards N --placement sparse" to spread the shards over the nodes`
	switch {
	case weighted:
		return fmt.Errorf("cannot assign slots by weight while %s", why)
	case dry && c.JSON:
		return c.encode([]Step{})
	}
	c.report(Event{Action: "rebalance", Done: true, Text: "Nothing to move: " + why + "."})
	return nil
}

// showPlan prints what would move.
func (c *Cluster) showPlan(s *node.State, steps []Step) error {
	if c.JSON {
		return c.encode(append([]Step{}, steps...))
	}
	for _, st := range steps {
		fmt.Fprintln(c.Out, stepText(s, st))
	}
	if steps == nil {
		fmt.Fprintln(c.Out, "Nothing to move: the slots are balanced.")
	}
	return nil
}

func stepText(s *node.State, st Step) string {
	return fmt.Sprintf("%s from %s to %s: %s", count(st.Count, "slot"), byID(s, st.From).Address, byID(s, st.To).Address, rangesText(st.Slots, 4))
}

// beginSteps begins a move for each node that is to get slots, and returns their IDs.
func (c *Cluster) beginSteps(ctx context.Context, s *node.State, steps []Step, o MoveOptions) (moves []string, err error) {
	for _, st := range steps {
		c.report(Event{Action: "rebalance", Text: stepText(s, st)})
	}
	for _, to := range masters(s) {
		var ranges []slots.Range
		for _, st := range steps {
			if st.To == to {
				ranges = append(ranges, st.Slots...)
			}
		}
		if ranges == nil {
			continue
		}
		id, err := c.begin(ctx, byID(s, to), ranges, o)
		if err != nil {
			return moves, err
		}
		moves = append(moves, id)
	}
	return moves, nil
}

// leadersPlaced waits until no group is about to get another leader, and returns how the cluster is then.
func (c *Cluster) leadersPlaced(ctx context.Context) (*node.State, error) {
	version, since := uint64(0), time.Now()
	for {
		s, err := c.newest(ctx)
		if err != nil {
			return nil, err
		}
		if s.Version != version {
			version, since = s.Version, time.Now()
		}
		if !leadersMove(s) || time.Since(since) > leadersRest { // an operator may have nodes keep their groups: cluster-allow-replica-migration
			return s, nil
		}
		c.report(Event{Action: "rebalance", Text: "waiting for shards to change their primaries"})
		if !retry.Sleep(ctx, pollEvery) {
			return nil, errGoesOn
		}
	}
}

// leadersMove reports whether a group is to lead elsewhere before long: a node leads two more than another one, and more slots by at least those of
// one of them. It is a pure function, and what slots.Map.Place does for nodes that are all up.
func leadersMove(s *node.State) bool {
	leads, has := map[string]int{}, map[string]int{}
	for _, id := range masters(s) {
		leads[id] = 0
	}
	served := slotsAfter(s)
	for _, g := range s.Groups {
		if _, ok := leads[g.Preferred]; ok && served[g.ID] > 0 {
			leads[g.Preferred]++
			has[g.Preferred] += served[g.ID]
		}
	}
	for _, g := range s.Groups {
		if served[g.ID] == 0 || s.Mode == "plain" && g.ID == slots.FirstGroup {
			continue
		}
		for to, fewer := range leads {
			if leads[g.Preferred]-fewer > 1 && has[g.Preferred]-has[to] > served[g.ID] {
				return true
			}
		}
	}
	return false
}
