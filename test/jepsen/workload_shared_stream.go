package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
)

// All regions add to the same streams, read them in one group and acknowledge most of what they get. In the end each region reads the rest: then all entries
// are pending there that nobody has acknowledged, and no others.

const sharedStreamCount = 2

// sharedStreams makes these operations. Safe for concurrent use.
type sharedStreams struct {
	mu   sync.Mutex
	owed map[*rand.Rand][]Step // the XACKs of each client, which stays in its region
}

func (*sharedStreams) each(steps ...string) (all [][]Step) {
	for i := range sharedStreamCount {
		for _, do := range steps {
			all = append(all, []Step{{Do: do, Key: fmt.Sprint("events", i), Value: "last"}})
		}
	}
	return all
}

func (s *sharedStreams) next(r *rand.Rand, value string) Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch key, owed, n := fmt.Sprint("events", r.IntN(sharedStreamCount)), s.owed[r], r.IntN(5); {
	case n < 2:
		return Step{Do: "xadd", Key: key, Value: value}
	case n < 4 && len(owed) > 0:
		s.owed[r] = owed[1:]
		return owed[0]
	default:
		return Step{Do: "deliver", Key: key, Value: "consumer"}
	}
}

func (s *sharedStreams) done(r *rand.Rand, o Op) {
	if o.Steps[0].Do != "deliver" || o.Outcome != OK {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owed == nil {
		s.owed = map[*rand.Rand][]Step{}
	}
	for _, e := range entriesOf(o.Steps[0]) {
		if r.IntN(2) > 0 {
			s.owed[r] = append(s.owed[r], Step{Do: "ack", Key: o.Steps[0].Key, Value: e.id})
		}
	}
}

func checkSharedStreams(ops []Op) error {
	type named struct{ key, name string }
	added, acked, mayBeAcked, entries := map[named]Op{}, map[named]bool{}, map[named]bool{}, map[string][]entry{}
	for _, o := range ops {
		switch s := o.Steps[0]; {
		case o.Outcome == Failed:
		case s.Do == "xadd":
			added[named{s.Key, s.Value}] = o
		case s.Do == "ack" && !slices.Contains(s.Got, "0"):
			id := named{s.Key, s.Value}
			acked[id], mayBeAcked[id] = acked[id] || o.Outcome == OK, true
		case s.Do == "entries" && o.Outcome == OK:
			entries[s.Key] = entriesOf(s)
		}
	}
	for key, all := range entries {
		for _, e := range all {
			if o, was := added[named{key, e.value}]; !was || o.Outcome == OK && o.Steps[0].Got[0] != e.id {
				return fmt.Errorf("%s: %v is there twice, or wasn't added so", key, e)
			}
			delete(added, named{key, e.value})
		}
	}
	for what, o := range added {
		if _, read := entries[what.key]; read && o.Outcome == OK {
			return fmt.Errorf("%s: %s is gone: %+v", what.key, what.name, o)
		}
	}
	for _, o := range ops {
		s, pending := o.Steps[0], map[string]bool{}
		if s.Do != "pending" || o.Outcome != OK {
			continue
		}
		for one := range slices.Chunk(s.Got, 4) {
			pending[one[0]] = true
		}
		for _, e := range entries[s.Key] {
			switch id := (named{s.Key, e.id}); {
			case pending[e.id] && acked[id]:
				return fmt.Errorf("%s: %s was acknowledged, and is pending in region %d", s.Key, e.id, o.Region)
			case !pending[e.id] && !mayBeAcked[id]:
				return fmt.Errorf("%s: the group has passed %s in region %d", s.Key, e.id, o.Region)
			}
		}
	}
	return nil
}
