package transport

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// In cluster mode, a command's keys must normally be in one slot, so that clients know where to
// send it. With quorate-cross-slot same-group, they may be in several slots of one shard. The
// operation then lists its slots, so that it runs only if the shard still owns all of them, and
// waits while one is being migrated. With quorate-cross-slot yes, the keys may be anywhere, and a
// special Group runs the command as a cross-shard transaction.

// mayCross reports whether a command may use several slots of one shard.
func (s *Session) mayCross() bool {
	return s.srv.opts.CrossSlot != nil && s.srv.opts.CrossSlot() && s.router().Level().Has(rules.CrossSlot)
}

// crossSlotRefusal returns the reply if mayCross is false. A node that is joining does not know its
// feature level yet, so the client must retry.
func (s *Session) crossSlotRefusal() string {
	if o := &s.srv.opts; o.CrossSlot != nil && o.CrossSlot() && o.Joining != nil && o.Joining() {
		return errLoading
	}
	return errCrossSlot
}

// inOneShard reports whether one shard serves all slots.
func (s *Session) inOneShard(slots []uint16) bool {
	return len(slots) == 0 || s.router().Together(slots)
}

// crossGroups returns the Group for cross-shard commands, or nil if they are not available. They do
// not support CLIENT TRACKING.
func (s *Session) crossGroups() Group {
	if o := &s.srv.opts; o.CrossGroups != nil && s.tracking == nil && s.mayCross() && o.Router.Level().Has(rules.LendsKeys) {
		return o.CrossGroups()
	}
	return nil
}

// usesUndeclaredKeys reports whether a command may need any shard, whichever keys it declares.
func usesUndeclaredKeys(node *Node, args [][]byte) bool {
	return node.Item.Data != nil && (&fsm.Op{Cmd: node.Item.Data.For(args), Args: args}).Reaches()
}

// slotsTogether returns the slots of a multi-slot command, and an error reply if no single shard
// serves them.
func (s *Session) slotsTogether(spec *command.Spec, args [][]byte) (slots []uint16, refusal string) {
	if !s.mayCross() {
		return nil, s.crossSlotRefusal()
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

// cross adds a command's slots to those of a multi-slot transaction. It keeps them sorted and
// unique, because a transaction may be long.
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

// sorted sorts slots and removes duplicates.
func sorted(slots []uint16) []uint16 {
	slices.Sort(slots)
	return slices.Compact(slots)
}
