package main

import (
	"fmt"
	"math/rand/v2"
)

// onces count and take from queues with ONCE: whatever fails is sent again with its ID. So no outcome is left open, each increment counts
// once, and no element is lost or delivered twice.
func onces() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			_, v := u.next()
			s := Step{Do: "incr", Key: fmt.Sprint("counter", r.IntN(3)), Value: "1", Once: "op-" + v}
			switch r.IntN(4) {
			case 0:
				s.Do, s.Key, s.Value = "append", fmt.Sprint("queue", r.IntN(3)), v
			case 1:
				s.Do, s.Key, s.Value = "take", fmt.Sprint("queue", r.IntN(3)), ""
			}
			return []Step{s}
		},
		Last: func(ops []Op) [][]Step {
			var last [][]Step
			for i := range 3 {
				last = append(last, []Step{{Do: "get", Key: fmt.Sprint("counter", i)}}, []Step{{Do: "list", Key: fmt.Sprint("queue", i)}})
			}
			return last
		},
		Check:     checkOnces,
		NoUpgrade: true,
	}
}

func checkOnces(ops []Op) error {
	counted, asked := []Op(nil), map[string]int{}
	queued := []Op(nil)
	for _, o := range ops {
		s := o.Steps[0]
		if s.Once != "" && o.Outcome != OK {
			return fmt.Errorf("%s %s with the ID %s has no outcome: %s", s.Do, s.Key, s.Once, o.Error)
		}
		switch s.Do {
		case "incr":
			asked[s.Key]++
			counted = append(counted, o)
		case "get":
			if want := fmt.Sprint(asked[s.Key]); o.Outcome == OK && asked[s.Key] > 0 && (len(s.Got) != 1 || s.Got[0] != want) {
				return fmt.Errorf("%s is %v after %s increments", s.Key, s.Got, want)
			}
			counted = append(counted, o)
		case "take": // as the check of queues knows it
			pop := Step{Do: "pop", Key: s.Key, Got: s.Got}
			if len(s.Got) == 1 {
				pop.Got = []string{s.Key, s.Got[0]}
			}
			o.Steps = []Step{pop}
			queued = append(queued, o)
		default:
			queued = append(queued, o)
		}
	}
	if err := checkCounters(counted); err != nil {
		return err
	}
	return checkQueues(queued)
}
