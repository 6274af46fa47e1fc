package sketch

import (
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/internal/murmur"
)

// This file implements one sub-filter (layer) of a cuckoo filter, for the CF.* commands. An item is
// stored as a one-byte fingerprint in one of two buckets. If both are full, other fingerprints move
// to their alternate buckets.
//
// Which fingerprints move depends only on the item and the filter. Random numbers from the log
// entry would also keep replicas equal, but replaying the command from an append-only file or in
// another region would then give a different filter.

const (
	emptySlot = 0
	moveCost  = 8 // The steps of moving a fingerprint and moving it back, without searching a bucket.
)

// cuckooEntry is a fingerprint in one of its two buckets. Each layer uses the low bits of bucket.
type cuckooEntry struct {
	fingerprint byte
	bucket      uint64
	redis       bool
}

func (f *Cuckoo) entryOf(item []byte) cuckooEntry {
	if f.RedisHash {
		h := murmur.Sum64(item, 0)
		return cuckooEntry{byte(1 + h%255), h, true}
	}
	h := hashItem(item)
	return cuckooEntry{byte(1 + h.below(255)), h.next(), false}
}

// alternate returns the entry in its other bucket. Only with Redis's hash can the two be equal.
func (e cuckooEntry) alternate() cuckooEntry {
	if e.redis {
		e.bucket ^= uint64(e.fingerprint) * murmur.M32
	} else {
		e.bucket ^= mix(uint64(e.fingerprint)) | 1
	}
	return e
}

type cuckooLayer struct {
	slots      *paged.Array
	bucketSize int64
	mask       uint64
}

func (l cuckooLayer) start(e cuckooEntry) int64 { return int64(e.bucket&l.mask) * l.bucketSize }

func (l cuckooLayer) count(e cuckooEntry) (n int64) {
	for _, start := range [...]int64{l.start(e), l.start(e.alternate())} {
		for i := range l.bucketSize {
			if l.slots.View(start + i)[0] == e.fingerprint {
				n++
			}
		}
	}
	return n
}

// replace changes the first slot in the bucket of e that holds from, and reports whether one does.
func (l cuckooLayer) replace(e cuckooEntry, from, to byte) bool {
	start := l.start(e)
	for i := range l.bucketSize {
		if l.slots.View(start + i)[0] == from {
			l.swap(start+i, to)
			return true
		}
	}
	return false
}

func (l cuckooLayer) swap(slot int64, fingerprint byte) (old byte) {
	b := l.slots.Edit(slot)
	old, b[0] = b[0], fingerprint
	return old
}

// displace inserts e, whose buckets are full, by moving other entries to their alternate buckets.
// If that fails, it moves them all back.
func (l cuckooLayer) displace(e cuckooEntry, iterations int64, budget Budget) bool {
	random, path := generator{e.bucket, goldenStep}, make([]int64, 0, 32)
	for i := range iterations {
		budget.Spend(moveCost + l.bucketSize)
		slot := l.start(e) + random.below(l.bucketSize)
		if e.redis {
			slot = l.start(e) + i%l.bucketSize
		}
		path = append(path, slot)
		e.fingerprint = l.swap(slot, e.fingerprint)
		if e = e.alternate(); l.replace(e, emptySlot, e.fingerprint) {
			return true
		}
	}
	for _, slot := range slices.Backward(path) {
		e.fingerprint = l.swap(slot, e.fingerprint)
	}
	return false
}
