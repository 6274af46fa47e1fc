package fsm

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// When the data is much larger than the CPU caches, a lookup takes four or five memory accesses,
// each of which waits for the previous one. The lookups of different commands are independent, so
// starting those of upcoming commands together overlaps the waits. Valkey 8 prefetches for the same
// reason.
const (
	warmFrom  = 4  // Prefetching does not pay for fewer commands.
	warmSteps = 64 // More commands at once would evict each other from the cache.
)

// warm adds the first key of op to the keys that w prefetches. It changes no replicated state.
func (m *Machine) warm(w *keyspace.Warmer, op *Op) {
	// The most frequent commands have their key as the first argument.
	if op.Cmd != nil && len(op.Args) > 1 && op.Cmd.KeyIsFirst() {
		slot := op.Slot
		if slot <= 0 || slot >= hashslot.Count {
			slot = int(hashslot.Of(op.Args[1]))
		}
		w.Add(m.ks.DB(op.DB), uint16(slot), op.Args[1])
		if op.Slot == 0 {
			op.Slot = slot // Op.slot then need not hash the key again.
		}
	}
}

// warmOps prefetches keys for up to warmSteps operations at the start of ops.
func (m *Machine) warmOps(ops []Op) {
	if len(ops) < warmFrom {
		return
	}
	var w keyspace.Warmer
	for i := range min(len(ops), warmSteps) {
		m.warm(&w, &ops[i])
	}
	w.Finish()
}

// warmUnits prefetches keys for the first batches, until they add up to warmSteps operations. It
// returns the number of batches that it covered.
func (m *Machine) warmUnits(units []*Unit) (n int) {
	var w keyspace.Warmer
	for steps := 0; n < len(units) && steps < warmSteps; n++ {
		u := units[n]
		for i := range min(len(u.Ops), warmSteps) {
			m.warm(&w, &u.Ops[i])
		}
		steps += len(u.Ops)
	}
	w.Finish()
	return n
}
