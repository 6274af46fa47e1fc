package operate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// Step is one part of a rebalancing plan: the slots to move from one node to another.
type Step struct {
	From  string        `json:"from"` // Node ID.
	To    string        `json:"to"`   // Node ID.
	Slots []slots.Range `json:"slots"`
	Count int           `json:"count"`
}

// tolerance is the fraction by which a node's slot count may miss its target without a rebalance.
const tolerance = 0.02

// masters returns the sorted IDs of the nodes that can receive slots. In plain mode this includes
// replicas, because any data node can be the primary of a shard.
func masters(s *node.State) (ids []string) {
	for _, n := range s.Nodes {
		if n.Up && (n.Role == "master" || s.Mode == "plain" && n.Role == "replica") && n.State == "member" {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// plan returns the moves that give each primary slots in proportion to its weight, which defaults
// to 1. Slots that are already migrating count for their destination.
func plan(s *node.State, weights map[string]float64) ([]Step, error) {
	var owner [hashslot.Count]string
	var fixed [hashslot.Count]bool // Already migrating, so they cannot be moved again.
	for _, g := range s.Groups {
		each(g.Slots, func(slot int) { owner[slot] = g.Preferred })
	}
	for _, mv := range s.Moves {
		if isActive(mv) {
			each(mv.Slots, func(slot int) { owner[slot], fixed[slot] = mv.To, true })
		}
	}
	nodes := masters(s)
	have, total, sum := map[string]int{}, 0, 0.0
	for _, id := range nodes {
		sum += weightOf(weights, id)
	}
	for _, id := range owner {
		if slices.Contains(nodes, id) {
			have[id], total = have[id]+1, total+1
		}
	}
	if sum <= 0 {
		return nil, fmt.Errorf("no node is left to take the slots: at least one needs a weight above 0")
	}
	// The rounding remainder goes to the nodes with the largest surplus, so that fewer slots move.
	want, rest := map[string]int{}, total
	for _, id := range nodes {
		want[id] = int(float64(total) * weightOf(weights, id) / sum)
		rest -= want[id]
	}
	order := slices.Clone(nodes)
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(have[b]-want[b], have[a]-want[a]) })
	for i := 0; rest > 0; i = (i + 1) % len(order) {
		if weightOf(weights, order[i]) > 0 {
			want[order[i]], rest = want[order[i]]+1, rest-1
		}
	}
	if balanced(nodes, have, want) {
		return nil, nil
	}
	var steps []Step
	for _, from := range nodes {
		for slot := hashslot.Count - 1; slot >= 0 && have[from] > want[from]; slot-- {
			if owner[slot] != from || fixed[slot] {
				continue
			}
			to := nodes[slices.IndexFunc(nodes, func(id string) bool { return have[id] < want[id] })]
			owner[slot], have[from], have[to] = to, have[from]-1, have[to]+1
			steps = add(steps, from, to, slot)
		}
	}
	return steps, nil
}

func balanced(nodes []string, have, want map[string]int) bool {
	for _, id := range nodes {
		off := have[id] - want[id]
		if float64(max(off, -off)) > tolerance*float64(want[id]) && off != 0 {
			return false
		}
	}
	return true
}

func weightOf(weights map[string]float64, id string) float64 {
	if w, ok := weights[id]; ok {
		return w
	}
	return 1
}

// add adds a slot to the step between two nodes. Slots must be added in descending order.
func add(steps []Step, from, to string, slot int) []Step {
	i := slices.IndexFunc(steps, func(s Step) bool { return s.From == from && s.To == to })
	if i < 0 {
		i, steps = len(steps), append(steps, Step{From: from, To: to})
	}
	s := &steps[i]
	s.Count++
	if len(s.Slots) > 0 && s.Slots[0].First == slot+1 {
		s.Slots[0].First = slot
		return steps
	}
	s.Slots = append([]slots.Range{{First: slot, Last: slot}}, s.Slots...)
	return steps
}

// each calls do for each slot in ranges. It skips invalid slots, as the ranges come from a server.
func each(ranges []slots.Range, do func(slot int)) {
	for _, r := range ranges {
		for s := max(0, r.First); s <= min(r.Last, hashslot.Count-1); s++ {
			do(s)
		}
	}
}
