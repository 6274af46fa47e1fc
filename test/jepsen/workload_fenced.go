package main

// In the workload fenced, the holder of a lease adds an element to a set by reading the set,
// sometimes sleeping beyond the lease's end, and overwriting it. Only FENCE prevents lost updates.
// The set is a string that is stored in two keys, so that writes can span three shards.

import (
	"fmt"
	"strings"
)

const (
	fencedLeases = 4
	// fencedGeneration is the number of additions after which new sets are used, to keep them small.
	fencedGeneration = 200
)

type fencedWorkload struct{ holders, elements unique }

func fencedSets() Workload {
	return Workload{
		Turn:      new(fencedWorkload).turn,
		Last:      func(ops []Op) [][]Step { return append(readLeases(ops), readFencedSets(ops)...) },
		Settled:   leaseExpired,
		Check:     checkFenced,
		Coverage:  fencedCoverage,
		NoUpgrade: true,
	}
}

func (w *fencedWorkload) turn(a *actor) {
	family := a.r.IntN(fencedLeases)
	key := fmt.Sprintf("{fenced%d}lease", family)
	f, ok := a.acquire(key, shortestTTL, &w.holders)
	if !ok {
		// A DEL with an unknown outcome excuses every later early end, so only one key gets them.
		if family == 1 && a.oneIn(10) {
			a.do(pinned("lease-revoke", key, ""))
		}
		return
	}
	for range 1 + a.r.IntN(4) {
		// A write with an unknown outcome could overwrite a later one under the same token.
		if !w.add(a, f, family) {
			a.do(f.release())
			return
		}
		if a.oneIn(3) {
			a.do(f.renew())
		}
	}
	if a.do(f.release()); a.oneIn(3) {
		w.add(a, f, family)
	}
}

// add reads the set and writes it back with a new element. It reports whether that succeeded.
func (w *fencedWorkload) add(a *actor, f Fence, family int) bool {
	n, element := w.elements.next()
	key := fmt.Sprintf("{fenced%d}%d", family, n/fencedGeneration)
	step := func(do, key, value string) Step { return Step{Do: do, Key: key, Value: value, Pinned: family == 0} }
	read := []Step{step("get", key, ""), step("get", copyOf(key), "")}
	if a.oneIn(2) {
		read = f.around(read...)
	}
	if a.do(read...).Outcome != OK {
		return false
	}
	if a.oneIn(12) {
		a.sleep(shortestTTL*3/4 + a.upTo(shortestTTL))
	}
	value := strings.Join(read[0].Got, "") + " " + element
	writes := [][]Step{
		{step("set", key, value), step("set", copyOf(key), value)},
		{step("set-both", key+" "+copyOf(key), value)},
		{step("script-both", key+" "+copyOf(key), value)},
	}
	return a.do(f.around(writes[a.r.IntN(len(writes))]...)...).Outcome == OK
}

func copyOf(key string) string { return key + "-copy" }

func readFencedSets(ops []Op) (reads [][]Step) {
	seen := map[string]bool{}
	for _, o := range ops {
		if s := o.Steps[0]; s.Do == "get" && !seen[s.Key] {
			seen[s.Key] = true
			reads = append(reads, []Step{pinned("get", s.Key, ""), pinned("get", copyOf(s.Key), "")})
		}
	}
	return reads
}

// checkFenced checks the leases, and that no addition is lost, partial, or made without its lease.
func checkFenced(ops []Op) error {
	leases, err := checkedLeases(ops)
	if err != nil {
		return err
	}
	var asSets []Op
	seen := map[string]bool{}
	for _, o := range ops {
		s := o.Steps[0]
		if s.Do != "get" || o.Outcome != OK {
			continue
		}
		value := strings.Join(s.Got, "")
		if other := strings.Join(o.Steps[1].Got, ""); other != value {
			return fmt.Errorf("L1: %s is %q, but its copy is %q in %s", s.Key, value, other, o.summary())
		}
		o.Steps = []Step{{Do: "members", Key: s.Key, Got: strings.Fields(value)}}
		for _, element := range o.Steps[0].Got {
			seen[element] = true
		}
		asSets = append(asSets, o)
	}
	for _, o := range ops {
		s := o.Steps[0]
		if s.Fence == nil || s.Do == "get" {
			continue
		}
		key, _, _ := strings.Cut(s.Key, " ")
		element := s.Value[strings.LastIndex(s.Value, " ")+1:]
		if o.Outcome == OK || o.Outcome == Unknown && seen[element] {
			// The write was executed, which must have happened before its lease ended.
			t := leases.fencing(&o)
			if t.ended.Return < o.Call {
				return fmt.Errorf("L1: %v had ended by %s, but %s took effect", t, t.ended.summary(), o.summary())
			}
			o.Outcome, o.Return = OK, min(o.Return, t.ended.Return)
		}
		o.Steps = []Step{{Do: "add", Key: key, Value: element}}
		asSets = append(asSets, o)
	}
	if err := checkSets(asSets); err != nil {
		return fmt.Errorf("L1: %w", err)
	}
	return nil
}

func fencedCoverage(ops []Op) (string, bool) {
	_, summary, enough := leaseCoverage(ops)
	executed, refused := map[string]int{}, 0
	for _, o := range ops {
		switch s := o.Steps[0]; {
		case s.Fence == nil || s.Do == "get":
		case o.Outcome == OK:
			executed[s.Do]++
		case o.leaseLost():
			refused++
		}
	}
	return fmt.Sprintf("%s; fenced writes: %d commands, %d transactions, %d scripts, %d refused",
		summary, executed["set-both"], executed["set"], executed["script-both"], refused), enough && len(executed) == 3 && refused > 0
}
