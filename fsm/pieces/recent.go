package pieces

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// Nobody keeps a backlog for a region that is away: who is further behind than this gets copies of the slots that have changed.
const (
	keepBytes = 32 << 20
	keepFor   = 10 * 60_000 // ms

	keepShare, mostBytes = 256, 256 << 20 // For large shards, whose copy takes long.

	entryCost = 48 // beside its pieces
)

// Recent are the newest pieces of a group. All replicas make the same, so that a new leader goes on where the last one was. They are in no snapshot.
type Recent struct {
	entries []entry
	bytes   int
	limit   int    // See Scale.
	floor   uint64 // the pieces of all entries behind this one are here
}

// entry has the pieces of a log entry.
type entry struct {
	index  uint64
	at     int64
	pieces []byte
}

// Reset forgets all pieces: the next ones are of entries behind an index.
func (r *Recent) Reset(index uint64) { *r = Recent{floor: index} }

// Scale sets how much Add keeps, from the bytes of the shard's data.
func (r *Recent) Scale(data int64) { r.limit = int(min(data/keepShare, mostBytes)) }

// Add keeps what Piece.Append has written for the pieces of an entry, at a time in Unix ms.
func (r *Recent) Add(index uint64, now int64, pieces []byte) {
	r.entries, r.bytes = append(r.entries, entry{index, now, pieces}), r.bytes+cap(pieces)+entryCost
	for len(r.entries) > 1 && (r.bytes > max(keepBytes, r.limit) || now-r.entries[0].at > keepFor) {
		r.floor, r.bytes = r.entries[0].index, r.bytes-cap(r.entries[0].pieces)-entryCost
		r.entries[0], r.entries = entry{}, r.entries[1:]
	}
}

// Newer reports whether there is something to say to who has all up to an index.
func (r *Recent) Newer(index uint64) bool { return r.Last() > index }

// Last returns an index behind which there are no pieces.
func (r *Recent) Last() uint64 {
	if len(r.entries) == 0 {
		return r.floor
	}
	return r.entries[len(r.entries)-1].index
}

// After puts the pieces of some slots into an answer that come behind an index: those of whole entries, until they have so many bytes. applied is the
// group's last entry.
func (r *Recent) After(a *Answer, index, applied uint64, slots *Slots, bytes int) {
	if a.Index, a.Lost = applied, index < r.floor || index > applied; a.Lost {
		return
	}
	first, _ := slices.BinarySearchFunc(r.entries, index+1, func(e entry, i uint64) int { return cmp.Compare(e.index, i) })
	for _, e := range r.entries[first:] {
		if bytes <= 0 {
			a.Index, a.More = e.index-1, true
			return
		}
		for rest := (wire.Reader{Rest: e.pieces}); len(rest.Rest) > 0; {
			if p := ReadPiece(&rest); slots.Has(p.Slot) {
				a.Pieces, bytes = append(a.Pieces, p), bytes-len(p.Body)-entryCost
			}
		}
	}
}

// Follow takes the slots of has from their stamps as far as pieces lead without a gap. It returns the index behind which the first of these comes, or
// applied if there is none.
func (r *Recent) Follow(has map[uint16]stamp.Stamp, applied uint64) (index uint64) {
	index = applied
	for _, e := range r.entries {
		if e.index <= r.floor { // only some of that entry's pieces are here, and After gives none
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
