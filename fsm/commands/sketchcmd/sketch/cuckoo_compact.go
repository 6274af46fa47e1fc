package sketch

import (
	"bytes"
	"slices"
)

// A cuckoo filter grows by adding sub-filters (layers), which cost memory and slow down lookups.
// After deletions, compaction (CF.COMPACT) moves fingerprints to older layers, so that newer ones
// can be freed.
//
// A filter with Redis's hash is compacted when Redis would do so, to stay equal to a Redis that
// gets the same commands. Large filters, and those with the earlier hash, are compacted only on
// request, because a single deletion would stall the shard for as long as it takes to scan them.

// CompactionCost returns an upper bound on the steps of Compact.
func (f *Cuckoo) CompactionCost() int64 {
	slots := f.bytes - f.Bytes()
	return slots + slots*f.Cost()
}

// MeasureCompaction counts the entries that Compact tries to move. It returns the steps of finding
// them, and of searching the older layers for free slots.
func (f *Cuckoo) MeasureCompaction() (scan, moves int64) {
	const slotsPerStep = 8
	for i, l := range f.layers[1:] {
		for page := range l.slots.Parts() {
			moves += int64(entriesIn(page)) * 2 * f.BucketSize * int64(i+1)
		}
	}
	return (f.bytes - f.Bytes()) / slotsPerStep, moves
}

func entriesIn(page []byte) int { return len(page) - bytes.Count(page, []byte{emptySlot}) }

// entries yields the occupied slots and their fingerprints. The caller may clear the current slot.
func (l cuckooLayer) entries(yield func(int64, byte) bool) {
	offset := int64(0)
	for page := range l.slots.Parts() {
		for i, left := 0, entriesIn(page); left > 0; i++ {
			if page[i] == emptySlot {
				continue
			}
			if left--; !yield(offset+int64(i), page[i]) {
				return
			}
		}
		offset += int64(len(page))
	}
}

// Compact moves fingerprints from the newest layer to free slots of older ones, and removes the
// layer if it becomes empty, until one does not. It reports whether it has changed anything.
func (f *Cuckoo) Compact() (changed bool) {
	if f.RedisHash {
		return f.compactAsRedis(true)
	}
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
	for slot, fingerprint := range l.entries {
		if f.replace(cuckooEntry{fingerprint, uint64(slot / l.bucketSize), false}, emptySlot, fingerprint) {
			l.swap(slot, emptySlot)
			moved++
		} else {
			left++
		}
	}
	return moved, left
}

// CompactIfDue follows a deletion. It returns its steps, which do not exceed limit.
func (f *Cuckoo) CompactIfDue(limit int64) (steps int64) {
	if steps = f.CompactionCost(); !f.RedisHash || steps == 0 || steps > limit || f.deleted <= f.items/10 {
		return 0
	}
	f.compactAsRedis(false)
	return steps
}

// compactAsRedis moves each entry to the oldest layer with a free slot. Unless all is set, it stops
// after the first layer that remains.
func (f *Cuckoo) compactAsRedis(all bool) (changed bool) {
	changed, f.deleted = f.deleted > 0 || len(f.layers) > 1, 0
	for i := len(f.layers) - 1; i > 0; i-- {
		if l := f.layers[i]; l.drainInto(f.layers[:i]) && i == len(f.layers)-1 {
			f.layers, f.bytes = slices.Delete(f.layers, i, i+1), f.bytes-l.slots.Len()
		} else if !all {
			break
		}
	}
	return changed
}

func (l cuckooLayer) drainInto(older []cuckooLayer) (emptied bool) {
	emptied = true
	for slot, fingerprint := range l.entries {
		e := cuckooEntry{fingerprint, uint64(slot / l.bucketSize), true}
		takes := func(to cuckooLayer) bool {
			return to.replace(e, emptySlot, e.fingerprint) || to.replace(e.alternate(), emptySlot, e.fingerprint)
		}
		if slices.ContainsFunc(older, takes) {
			l.swap(slot, emptySlot)
		} else {
			emptied = false
		}
	}
	return emptied
}
