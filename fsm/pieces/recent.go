package pieces

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// This file keeps a shard's recent writes in memory, so that other regions can fetch them by log
// index. They are stored as deltas (Piece), each of which is the effect of one log entry on one
// hash slot.

// Limits of the buffer. There is no backlog for a disconnected region: if it falls further behind,
// it fetches full copies of the slots that have changed.
const (
	keepBytes = 32 << 20
	keepFor   = 10 * 60_000 // ms

	// A large shard takes long to copy, so it buffers a fraction of its data size, up to a maximum.
	dataDivisor, maxKeepBytes = 256, 256 << 20

	entryCost = 48 // Overhead per entry, in bytes.
)

// Recent buffers the newest deltas of a shard. All replicas produce the same deltas, so replication
// continues after a failover. The buffer is not part of snapshots.
type Recent struct {
	entries []entry
	bytes   int
	limit   int    // See Scale.
	floor   uint64 // The deltas of all entries after this index are buffered.
}

// entry holds encoded deltas of one log entry.
type entry struct {
	index  uint64
	at     int64
	pieces []byte
}

// Reset empties the buffer. The next deltas must belong to entries after index.
func (r *Recent) Reset(index uint64) { *r = Recent{floor: index} }

// Scale sets how much Add keeps, from the bytes of the shard's data.
func (r *Recent) Scale(data int64) { r.limit = int(min(data/dataDivisor, maxKeepBytes)) }

// Add buffers encoded deltas (see Piece.Append) of a log entry, and evicts the oldest ones that
// exceed the limits. now is in Unix ms.
func (r *Recent) Add(index uint64, now int64, pieces []byte) {
	r.entries, r.bytes = append(r.entries, entry{index, now, pieces}), r.bytes+cap(pieces)+entryCost
	for len(r.entries) > 1 && (r.bytes > max(keepBytes, r.limit) || now-r.entries[0].at > keepFor) {
		r.floor, r.bytes = r.entries[0].index, r.bytes-cap(r.entries[0].pieces)-entryCost
		r.entries[0], r.entries = entry{}, r.entries[1:]
	}
}

// Newer reports whether there may be deltas after index, whether buffered or evicted.
func (r *Recent) Newer(index uint64) bool { return r.Last() > index }

// Last returns a log index after which there are no deltas.
func (r *Recent) Last() uint64 {
	if len(r.entries) == 0 {
		return r.floor
	}
	return r.entries[len(r.entries)-1].index
}

// After adds to a the deltas for slots that follow index. It adds whole entries until their size
// reaches bytes. applied is the shard's last applied index.
func (r *Recent) After(a *Answer, index, applied uint64, slots *Slots, bytes int) {
	if a.Index, a.Lost = applied, index < r.floor || index > applied; a.Lost {
		return
	}
	first, _ := slices.BinarySearchFunc(r.entries, index+1, func(e entry, i uint64) int { return cmp.Compare(e.index, i) })
	for _, e := range r.entries[first:] {
		if bytes <= 0 && e.index != index { // A log entry may have been added in several parts.
			a.Index, a.More = e.index-1, true
			return
		}
		index = e.index
		for rest := (wire.Reader{Rest: e.pieces}); len(rest.Rest) > 0; {
			if p := ReadPiece(&rest); slots.Has(p.Slot) {
				a.Pieces, bytes = append(a.Pieces, p), bytes-len(p.Body)-entryCost
			}
		}
	}
}

// Follow advances each slot's timestamp in has as far as the buffered deltas reach without a gap.
// It returns the log index just before the first delta used, or applied if it used none.
func (r *Recent) Follow(has map[uint16]stamp.Stamp, applied uint64) (index uint64) {
	index = applied
	for _, e := range r.entries {
		if e.index <= r.floor { // The entry is partly evicted, so After cannot return it.
			continue
		}
		for rest := (wire.Reader{Rest: e.pieces}); len(rest.Rest) > 0; {
			p := ReadPiece(&rest)
			if at, behind := has[p.Slot]; behind && at == p.Before && len(p.Body) > 0 {
				has[p.Slot], index = p.Stamp, min(index, e.index-1)
			}
		}
	}
	return index
}
