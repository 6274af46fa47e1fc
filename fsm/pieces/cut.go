package pieces

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
)

// Bond says that a piece has a part of a transaction, a script or a command that has written several slots.
type Bond struct {
	ID    uint64
	Parts uint64 // how many pieces have this bond, one for each slot
}

// Follows reports whether a slot with a vector has all that the piece needs.
func (p *Piece) Follows(v stamp.Vector) bool {
	if len(p.Seen) == 0 {
		return v.Newest() == p.Before
	}
	return v.Covers(p.Seen)
}

// Cut returns the most of some pieces that can be taken together, in an order for that: each with all in front of it in its slot, and with all others of its
// bonds. Two transactions may have one order in one slot and the other in another, so there may be no way to take them one by one. has returns the vector
// of a slot, which Cut may change.
func Cut(all []*Piece, has func(slot uint16) stamp.Vector) []*Piece {
	all = slices.SortedFunc(slices.Values(all), func(a, b *Piece) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Stamp, b.Stamp)) })
	var in []*Piece // nil in the place of those that turn out to wait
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
	var broken []Bond
	for b, its := range parts {
		if uint64(len(its)) < b.Parts {
			broken = append(broken, b)
		}
	}
	for ; len(broken) > 0; broken = broken[1:] {
		for _, i := range parts[broken[0]] {
			for first := in[i]; i < len(in) && in[i] != nil && in[i].Slot == first.Slot; i++ {
				broken, in[i] = append(broken, in[i].Bonds...), nil
			}
		}
		delete(parts, broken[0])
	}
	return slices.DeleteFunc(in, func(p *Piece) bool { return p == nil })
}
