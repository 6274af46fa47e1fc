package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

// All regions count on the same counters, add to the same sets and lists and take from them, and overwrite the same strings. In the end sums are exact, all that
// was added and not taken is there, once, and what one region has pushed stands in its order. A string has a value that wasn't overwritten where it was
// written. What a region has acknowledged that was then given up or restored counts as not known. For streams see workload_shared_stream.go.

func shared() Workload {
	var u unique
	var events sharedStreams
	return Workload{
		First: func() [][]Step { return events.each("group") },
		Done:  events.done,
		Next: func(r *rand.Rand) []Step {
			n, v := u.next()
			if r.IntN(3) == 0 {
				return []Step{events.next(r, v)}
			}
			key := func(kind string) string { return fmt.Sprintf("{%s%d}%d", kind, r.IntN(3), n/4000) }
			all := []Step{{Do: "incr", Key: key("sum"), Value: "1"}, {Do: "add", Key: key("members"), Value: v}, {Do: "append", Key: key("list"), Value: v},
				{Do: "set", Key: key("last"), Value: v}, {Do: "take", Key: key("list")}, {Do: "drop", Key: key("members")}}
			if i := r.IntN(len(all) + 1); i < len(all) {
				return all[i : i+1]
			}
			return all[:4]
		},
		Last: func(ops []Op) (last [][]Step) {
			for _, o := range ops {
				for _, s := range o.Steps {
					read := []Step{{Do: sharedReads[s.Do], Key: s.Key}}
					if read[0].Do != "" && !slices.ContainsFunc(last, func(other []Step) bool { return other[0].Key == s.Key }) {
						last = append(last, read)
					}
				}
			}
			return append(last, events.each("entries", "deliver-all", "pending")...)
		},
		Check: checkShared,
	}
}

// sharedReads has the read for each write.
var sharedReads = map[string]string{"incr": "get", "set": "get", "add": "members", "drop": "members", "append": "list", "take": "list"}

func checkShared(ops []Op) error {
	losses, err := lossesOf(ops)
	if err != nil {
		return err
	}
	writes, final := map[string][]push{}, map[string][]string{}
	var ofStreams []Op
	for _, o := range ops {
		if o.Outcome == OK && slices.ContainsFunc(losses, func(l loss) bool { return l.covers(o) && slices.Contains(l.GivenUp, o.Region) }) {
			o.Outcome = Unknown
		}
		if streamCommands[o.Steps[0].Do] != nil {
			ofStreams = append(ofStreams, o)
			continue
		}
		for _, s := range o.Steps {
			if sharedReads[s.Do] != "" {
				writes[s.Key] = append(writes[s.Key], push{s, o})
			} else if s.Do != "loss" && o.Outcome == OK {
				final[s.Key] = s.Got
			}
		}
	}
	for key, end := range final {
		check := map[string]func([]push, []string) error{"incr": checkSum, "set": checkLast}[writes[key][0].Do]
		if check == nil {
			check = checkElements
		}
		if err := check(writes[key], end); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return checkSharedStreams(ofStreams)
}

func checkSum(writes []push, end []string) error {
	outcomes, sum := map[Outcome]int{}, 0
	for _, w := range writes {
		outcomes[w.op.Outcome]++
	}
	if len(end) > 0 {
		sum, _ = strconv.Atoi(end[0]) // else it is 0, and wrong
	}
	if sum < outcomes[OK] || sum > outcomes[OK]+outcomes[Unknown] {
		return fmt.Errorf("the sum is %d, of %d acknowledged counts and %d that aren't known", sum, outcomes[OK], outcomes[Unknown])
	}
	return nil
}

func checkLast(writes []push, end []string) error {
	i := slices.IndexFunc(writes, func(w push) bool { return slices.Contains(end, w.Value) })
	if len(end) > 0 && (i < 0 || writes[i].op.Outcome == Failed) {
		return fmt.Errorf("it is %q, which nobody has written", end)
	}
	for _, w := range writes {
		if w.op.Outcome == OK && (i < 0 || w.op.Region == writes[i].op.Region && w.op.Call > writes[i].op.Return) {
			return fmt.Errorf("it is %q, which was overwritten: %+v", end, w.op)
		}
	}
	return nil
}

func checkElements(writes []push, end []string) error {
	added, taken, mayBeTaken := map[string]Op{}, map[string]bool{}, 0
	for _, w := range writes {
		switch {
		case w.Value != "":
			added[w.Value] = w.op
		case w.op.Outcome == Unknown:
			mayBeTaken++
		case w.op.Outcome == OK && len(w.Got) > 0:
			taken[w.Got[0]] = true
		}
	}
	sent := map[int]int64{} // by region, when the last of those in front was
	for _, v := range end {
		o, was := added[v]
		switch {
		case !was || o.Outcome == Failed:
			return fmt.Errorf("%s is there twice, or wasn't added", v)
		case taken[v]:
			return fmt.Errorf("%s was taken, and is there", v)
		case sharedReads[writes[0].Do] == "list" && o.Return < sent[o.Region]:
			return fmt.Errorf("%s stands behind one that its region was sent later", v)
		}
		sent[o.Region] = max(sent[o.Region], o.Call)
		delete(added, v)
	}
	for v, o := range added {
		if o.Outcome == OK && !taken[v] {
			if mayBeTaken--; mayBeTaken < 0 {
				return fmt.Errorf("more is gone than may have been taken, such as %s: %+v", v, o)
			}
		}
	}
	return nil
}
