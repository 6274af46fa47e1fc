package main

// L6 is checked as the linearizability of each key. The end of a lease is one more operation, which
// happens between the last evidence that its token was valid and the first that it was not.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// attachable is the state of a key.
type attachable struct {
	value string  // empty if the key does not exist
	owner *tenure // nil if it is not attached
	ended string  // the tenures that have ended: one byte for each, at the index in keyModel.ends
}

// keyModel is the sequential specification of one key.
type keyModel struct {
	key    string
	leases *leaseHistory
	ends   []*tenure // those under which the key was accessed
}

// checkAttached checks the leases, and that a key vanishes exactly when its lease ends.
func checkAttached(ops []Op) error {
	leases, err := checkedLeases(ops)
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for o, s := range stepsOf(ops, "get", "swap") {
		if o.Outcome == OK {
			seen[strings.Join(s.Got, "")] = true
		}
	}
	for key, list := range opsByDataKey(ops) {
		m := &keyModel{key: key, leases: leases}
		history := m.history(list, seen)
		model := porcupine.Model{Init: func() any { return attachable{ended: strings.Repeat("n", len(m.ends))} }, Step: m.step}
		switch porcupine.CheckOperationsTimeout(model, history, time.Minute) {
		case porcupine.Illegal:
			return fmt.Errorf("L6: %s: no order of its %d operations and the ends of %v explains all replies", key, len(list), m.ends)
		case porcupine.Unknown:
			return fmt.Errorf("%s: its %d operations are too many to be checked", key, len(history))
		}
	}
	return nil
}

// opsByDataKey returns the operations on each key that is not a lease.
func opsByDataKey(ops []Op) map[string][]*Op {
	byKey := map[string][]*Op{}
	for o, s := range stepsOf(ops, "get", "set", "swap", "unlink") {
		if list := byKey[s.Key]; len(list) == 0 || list[len(list)-1] != o {
			byKey[s.Key] = append(list, o)
		}
	}
	return byKey
}

// history returns the operations to linearize, and sets m.ends. seen has all values that were read.
func (m *keyModel) history(ops []*Op, seen map[string]bool) (history []porcupine.Operation) {
	for _, o := range ops {
		// An unknown operation explains nothing unless it deletes, attaches, or writes a seen value.
		matters := func(s Step) bool {
			return s.Key == m.key && s.Do != "get" && (s.Do == "unlink" || o.attaches() || seen[s.Value])
		}
		if o.Outcome == Failed || o.Outcome == Unknown && !slices.ContainsFunc(o.Steps, matters) {
			continue
		}
		end := o.Return
		if t := m.leases.fencing(o); t != nil {
			end = min(end, max(o.Call, t.keysDeletedBy()))
			if !slices.Contains(m.ends, t) {
				m.ends = append(m.ends, t)
				history = append(history, porcupine.Operation{Input: t, Call: t.last.Call, Return: t.keysDeletedBy()})
			}
		}
		history = append(history, porcupine.Operation{Input: o, Call: o.Call, Return: end})
	}
	return history
}

func (o Op) attaches() bool { return o.Steps[0].Fence != nil && o.Steps[0].Fence.Attach }

// mayLinger reports whether a cross-shard transaction may have deleted the lease key. L6 then lets
// the attached keys remain until the transaction unlocks it.
func (t *tenure) mayLinger() bool {
	return slices.ContainsFunc(t.revokes, func(o *Op) bool { return len(o.Steps) > 1 })
}

func (t *tenure) keysDeletedBy() int64 {
	if t.mayLinger() {
		return t.unlocked.Return
	}
	return t.ended.Return
}

func (m *keyModel) step(state, input, _ any) (bool, any) {
	k := state.(attachable)
	if t, isEnd := input.(*tenure); isEnd {
		i := slices.Index(m.ends, t)
		if k.ended = k.ended[:i] + "y" + k.ended[i+1:]; k.owner == t {
			k.value, k.owner = "", nil
		}
		return true, k
	}
	o := input.(*Op)
	fence := m.leases.fencing(o)
	if fence != nil && !m.mayShow(k, fence.key, fence) {
		return o.Outcome == Unknown, k
	}
	for _, s := range o.Steps {
		if s.Do == "lease-info" && o.Outcome == OK && !m.mayShow(k, s.Key, m.leases.byID[tenureID{s.Key, s.field("token")}]) {
			return false, k
		}
		if s.Key != m.key {
			continue
		}
		if o.Outcome == OK && (s.Do == "get" || s.Do == "swap") && strings.Join(s.Got, "") != k.value {
			return false, k
		}
		switch s.Do {
		case "unlink":
			k.value, k.owner = "", nil
		case "set", "swap":
			if k.value = s.Value; o.attaches() {
				k.owner = fence
			}
		}
	}
	return true, k
}

// mayShow reports whether one operation may find the key in state k, and the lease key in the
// tenure current, which is nil if there is no lease.
func (m *keyModel) mayShow(k attachable, lease string, current *tenure) bool {
	if i := slices.Index(m.ends, current); i >= 0 && k.ended[i] == 'y' {
		return false
	}
	return k.owner == nil || k.owner.key != lease || k.owner == current || current == nil && k.owner.mayLinger()
}

func attachedCoverage(ops []Op) (string, bool) {
	leases, summary, enough := leaseCoverage(ops)
	expired, transactions := 0, 0
	for _, t := range leases.byID {
		if t.expired() && slices.ContainsFunc(t.fenced, (*Op).attaches) {
			expired++
		}
	}
	attached := map[string]bool{}
	for o, s := range stepsOf(ops, "set") {
		attached[s.Value] = o.attaches()
	}
	for o, s := range stepsOf(ops, "swap") {
		if o.Outcome == OK && len(o.Steps) > 1 && attached[strings.Join(s.Got, "")] {
			transactions++
		}
	}
	return fmt.Sprintf("%s; %d leases expired after attaching keys, %d transactions overwrote an attached key",
		summary, expired, transactions), enough && expired > 0 && transactions > 0
}
