package node

import (
	"maps"
	"slices"
	"time"
)

// What a node asks of others has a bound that doesn't depend on how many they are. Else a cluster's work grows with the square of its size, and
// most of all when nodes are late because they have too much to do. So those who would ask everybody ask a few: the same ones where an opinion is
// wanted (panel), and one after the other where each has to be asked some time (turns).

// panel is how many nodes are asked for their opinion.
const panel = 8

// turns is when each was asked last. The zero value works.
type turns map[string]time.Time

// next returns those who are asked now: so many at the most, first who has waited longest, and nobody before his pause is over. pause may be nil.
func (t *turns) next(all []string, most int, pause func(string) time.Duration) []string {
	if *t == nil {
		*t = turns{}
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

// keep forgets all but those for whom stays is true.
func (t turns) keep(stays func(string) bool) {
	maps.DeleteFunc(t, func(id string, _ time.Time) bool { return !stays(id) })
}
