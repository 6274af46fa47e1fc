package sketch

import "slices"

// Compaction runs only on request. Running it after some share of deletions, without a request,
// would let a single deletion stall the shard for as long as it takes to scan the filter.

// CompactionCost returns an upper bound on the steps of Compact.
func (f *Cuckoo) CompactionCost() int64 {
	slots := f.bytes - f.Bytes()
	return slots + slots*f.Cost()
}

// Compact moves fingerprints from the newest layer to free slots of older ones, and removes the
// layer if it becomes empty, until one does not. It reports whether it has changed anything.
func (f *Cuckoo) Compact() (changed bool) {
	for len(f.layers) > 1 {
		last := len(f.layers) - 1
		l := f.layers[last]
		f.layers, f.bytes = slices.Delete(f.layers, last, last+1), f.bytes-l.slots.Len()
		if moved, left := f.absorb(l); left > 0 {
			f.push(l.slots)
			return changed || moved > 0
		}
		changed = true
	}
	return changed
}

// absorb takes entries from a layer that is at least as large as all of f, whose bucket numbers
// therefore have all the bits that f needs.
func (f *Cuckoo) absorb(l cuckooLayer) (moved, left int64) {
	for slot := range l.slots.Len() {
		switch fingerprint := l.slots.View(slot)[0]; {
		case fingerprint == emptySlot:
		case f.replace(cuckooEntry{fingerprint, uint64(slot / l.bucketSize)}, emptySlot, fingerprint):
			l.swap(slot, emptySlot)
			moved++
		default:
			left++
		}
	}
	return moved, left
}
