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

// This file implements "quorate cluster rebalance", which spreads the hash slots over the nodes,
// for example after one was added. Two things determine how many slots a node serves: the
// migrations that this file starts, and the automatic placement of primaries (slots/leaders.go).
// With dense placement one node leads all shards, so rebalancing does nothing. Otherwise each round
// waits for the primaries to settle and then moves slots, until a round finds nothing to move.

// maxRounds is the number of rounds of migrations after which Rebalance fails.
const maxRounds = 5

// stableMapTime is how long the slot map must stay unchanged before leadersPlaced stops waiting for
// an expected change of primary.
const stableMapTime = 5 * time.Second

// Rebalance distributes the slots among the primaries by weight. The keys of weights are node
// addresses or ID prefixes. With dry, it only prints the plan.
func (c *Cluster) Rebalance(ctx context.Context, weights map[string]float64, dry bool, o MoveOptions) error {
	s, err := c.confirmedState(ctx)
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
	for _, mv := range activeMoves(s) {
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
		case round == maxRounds:
			return fmt.Errorf("the slots are still unbalanced after %d rounds of moves, because shards keep "+
				`changing their primaries. "quorate cluster status" shows where the slots are`, maxRounds)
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

// staysDense explains that dense placement leaves nothing to rebalance. Weights are an error.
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

// leadersPlaced waits until no shard is about to change its primary, and returns that state.
func (c *Cluster) leadersPlaced(ctx context.Context) (*node.State, error) {
	version, since := uint64(0), time.Now()
	for {
		s, err := c.confirmedState(ctx)
		if err != nil {
			return nil, err
		}
		if s.Version != version {
			version, since = s.Version, time.Now()
		}
		// The timeout is needed because cluster-allow-replica-migration can disable such changes.
		if !leadersMove(s) || time.Since(since) > stableMapTime {
			return s, nil
		}
		c.report(Event{Action: "rebalance", Text: "waiting for shards to change their primaries"})
		if !retry.Sleep(ctx, pollEvery) {
			return nil, errDetached
		}
	}
}

// leadersMove predicts whether slots.Map.Place will move a shard's primary, if all nodes are up. It
// will if the shard's node leads at least two more shards than another node, and their slot counts
// differ by more than the shard's slots.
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
