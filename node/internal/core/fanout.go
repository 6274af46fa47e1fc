package core

import (
	"maps"
	"slices"
	"time"
)

// What a node asks of others has a bound that doesn't depend on how many they are. Else a cluster's work grows with the square of its size, and
// most of all when nodes are late because they have too much to do. So those who would ask everybody ask a few: the same ones where an opinion is
// wanted (panel), and one after the other where each has to be asked some time (turns).

// SampleSize is how many nodes are asked for their opinion.
const SampleSize = 8

// Rotation is when each was asked last. The zero value works.
type Rotation map[string]time.Time

// Next returns those who are asked now: so many at the most, first who has waited longest, and nobody before his pause is over. pause may be nil.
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

// Keep forgets all but those for whom stays is true.
func (t Rotation) Keep(stays func(string) bool) {
	maps.DeleteFunc(t, func(id string, _ time.Time) bool { return !stays(id) })
}

// IsBystander reports whether nothing waits for what this node does about the loss of another one: in a large cluster, where the two have no data group in
// common and neither has a say in the control group. Hundreds of these notice the same end in the same moment, and they take their time: on shared
// processors those who elect would wait for them.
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

// BystanderDelay is how long a bystander does nothing at the least, and half of the most.
const BystanderDelay = time.Second
