package core

import (
	"maps"
	"slices"
	"time"
)

// The number of requests that a node sends must not depend on the cluster's size. Otherwise, the
// total work grows quadratically, especially when nodes are slow because they are overloaded. A
// node therefore asks a fixed sample if it needs an opinion (SampleSize), and takes turns if it
// must eventually contact everyone (Rotation).

// SampleSize is the number of nodes that are asked for an opinion.
const SampleSize = 8

// Rotation records when each target was last contacted. The zero value is ready to use.
type Rotation map[string]time.Time

// Next selects up to most targets, preferring those that have waited longest, and marks them as
// contacted. It skips targets whose pause has not elapsed. pause may be nil.
func (t *Rotation) Next(all []string, most int, pause func(string) time.Duration) []string {
	if *t == nil {
		*t = Rotation{}
	}
	last, now := *t, time.Now()
	due := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return pause != nil && now.Sub(last[id]) < pause(id) })
	if len(due) > most {
		slices.SortStableFunc(due, func(a, b string) int { return last[a].Compare(last[b]) })
		due = due[:most]
	}
	for _, id := range due {
		last[id] = now
	}
	return due
}

// Keep drops the targets for which stays returns false.
func (t Rotation) Keep(stays func(string) bool) {
	maps.DeleteFunc(t, func(id string, _ time.Time) bool { return !stays(id) })
}

// IsBystander reports whether nothing depends on this node's reaction to the loss of another. That
// is so in a large cluster if they share no shard, this node is no control voter, and the other is
// not the control leader. Hundreds of bystanders notice an exit at once. They delay their reaction,
// so that they do not take shared CPUs from the nodes that hold elections.
func (c *Core) IsBystander(id string) bool {
	m, control := c.Map(), c.Control()
	if len(m.Nodes) <= 2*SampleSize || control == nil {
		return false
	}
	if leader, _ := control.Leader(); leader == "" || leader == id || slices.Contains(VoterIDs(control.Members()), control.Self()) {
		return false
	}
	for group := range c.Groups() {
		if g := m.Groups[group]; g == nil || slices.Contains(g.Members, id) {
			return false
		}
	}
	return true
}

// BystanderDelay is the minimum delay of a bystander. The maximum is twice as long.
const BystanderDelay = time.Second
