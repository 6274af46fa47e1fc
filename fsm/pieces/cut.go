package pieces

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
)

// This file keeps transactions atomic when they are replicated to another region. Writes travel as
// deltas (Piece), each of which is the effect of one log entry on one hash slot. The deltas of a
// transaction may arrive separately, so the receiver must hold them back until it has all.

// Bond is a transaction tag. It links the deltas of a transaction, script or command that wrote to
// several slots, so that other regions can apply them atomically.
type Bond struct {
	ID    uint64
	Parts uint64 // The number of deltas with this tag, one per slot.
}

// Follows reports whether a slot with version vector v has all writes that the delta depends on.
func (p *Piece) Follows(v stamp.Vector) bool {
	if len(p.Seen) == 0 {
		return v.Newest() == p.Before
	}
	return v.Covers(p.Seen)
}

// Cut returns the largest subset of all that can be applied atomically, sorted by slot and
// timestamp. It includes a delta only with all earlier deltas of its slot and all other deltas of
// its transactions. Deltas that are already applied are omitted.
//
// Transactions cannot always be applied one by one, because two of them may have opposite orders in
// two slots.
//
// has returns the version vector of a slot, which Cut may modify.
func Cut(all []*Piece, has func(slot uint16) stamp.Vector) []*Piece {
	all = slices.SortedFunc(slices.Values(all), func(a, b *Piece) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Stamp, b.Stamp)) })
	var in []*Piece // Candidates. Those that have to wait are set to nil below.
	parts := map[Bond][]int{}
	var v stamp.Vector
	waits := false
	for i, p := range all {
		if i == 0 || p.Slot != all[i-1].Slot {
			v, waits = has(p.Slot), false
		}
		if v.Has(p.Stamp) {
			continue
		}
		if waits = waits || !p.Follows(v); !waits {
			for _, b := range p.Bonds {
				parts[b] = append(parts[b], len(in))
			}
			in, v = append(in, p), v.With(p.Stamp, 0)
		}
	}
	var incomplete []Bond
	for b, its := range parts {
		if uint64(len(its)) < b.Parts {
			incomplete = append(incomplete, b)
		}
	}
	// Drop each incomplete transaction and the later deltas of its slots. That can make further
	// transactions incomplete.
	for ; len(incomplete) > 0; incomplete = incomplete[1:] {
		for _, i := range parts[incomplete[0]] {
			for first := in[i]; i < len(in) && in[i] != nil && in[i].Slot == first.Slot; i++ {
				incomplete, in[i] = append(incomplete, in[i].Bonds...), nil
			}
		}
		delete(parts, incomplete[0])
	}
	return slices.DeleteFunc(in, func(p *Piece) bool { return p == nil })
}
