package transport

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// In cluster mode a command's keys lie in one slot, as clients may send it to any node otherwise. With quorate-cross-slot
// same-group they may lie in several that one group serves: for the group that makes no difference. The command then names
// its slots, so that it runs only if all of them are still there, and waits while one of them is about to leave. With yes they may
// lie anywhere: such commands go to another Group, which has them run as a transaction over several groups.

// mayCross reports whether keys of several slots are taken together where one group has them.
func (s *Session) mayCross() bool {
	return s.srv.opts.CrossSlot != nil && s.srv.opts.CrossSlot() && s.router().Level().Has(rules.CrossSlot)
}

// inOneShard reports whether one group serves all slots.
func (s *Session) inOneShard(slots []uint16) bool {
	return len(slots) == 0 || s.router().Together(slots)
}

// crossGroups returns what takes keys of several groups, nil if nothing does. It doesn't know which keys a client caches.
func (s *Session) crossGroups() Group {
	if o := &s.srv.opts; o.CrossGroups != nil && s.tracking == nil && s.mayCross() && o.Router.Level().Has(rules.LendsKeys) {
		return o.CrossGroups()
	}
	return nil
}

// slotsTogether returns the slots of a command's keys, which are several, and an error reply if no group has all of them.
func (s *Session) slotsTogether(spec *command.Spec, args [][]byte) (slots []uint16, refusal string) {
	if !s.mayCross() {
		return nil, errCrossSlot
	}
	var buf [16]int
	keys, _ := spec.AppendKeys(buf[:0], args)
	for _, k := range keys {
		slots = append(slots, hashslot.Of(args[k]))
	}
	slots = sorted(slots)
	if !s.inOneShard(slots) {
		return slots, errCrossSlot
	}
	return slots, ""
}

// cross adds the slots of a command to those of a transaction, which are several by that. A transaction may be long.
func (tx *transaction) cross(at *slotLocation) {
	add := func(slot uint16) {
		if i, there := slices.BinarySearch(tx.slots, slot); !there {
			tx.slots = slices.Insert(tx.slots, i, slot)
		}
	}
	for _, slot := range at.slots {
		add(slot)
	}
	for _, slot := range []int{tx.slot, at.slot} {
		if slot >= 0 {
			add(uint16(slot))
		}
	}
}

// sorted puts slots in order, each once.
func sorted(slots []uint16) []uint16 {
	slices.Sort(slots)
	return slices.Compact(slots)
}
