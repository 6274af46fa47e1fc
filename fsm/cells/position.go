package cells

import (
	"bytes"
	"encoding/binary"

	"github.com/quorate/quorate/fsm/stamp"
)

// In an active-active database, regions insert into a list concurrently. Indexes would shift, so
// each element gets a position that sorts the same way in every region.
//
// This file generates the position identifiers of the list CRDT. List elements are ordered by
// comparing their positions as bytes.
//
// A position is a path of steps. Each step has a side, a timestamp, and a sequence number among the
// elements inserted with that timestamp. Later steps sort higher on the right side and lower on the
// left. A new timestamp exceeds all that the region has seen, so a push at either end needs only
// one step, and the elements of one command stay together. An insertion between two elements needs
// a longer path.

const (
	toLeft, toRight = 0x40, 0x80
	stepBytes       = 1 + 8 + 4

	// maxPositionBytes is reached by repeatedly inserting between the two newest elements. The
	// caller then rewrites the list with new positions.
	maxPositionBytes = 40 * stepBytes
)

func appendStep(path []byte, side byte, at stamp.Stamp, n int) []byte {
	when, nth := uint64(at), uint32(n)
	if side == toLeft {
		when, nth = ^when, ^nth
	}
	place := append(append(make([]byte, 0, len(path)+stepBytes), path...), side)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(place, when), nth)
}

// Place returns a position between before and after for the nth element inserted with timestamp at.
// A nil neighbor is an end of the list. It returns false if the position would be too long.
func Place(before, after []byte, at stamp.Stamp, n int) (place []byte, ok bool) {
	switch {
	case after == nil:
		return appendStep(nil, toRight, at, n), true
	case before == nil:
		return appendStep(nil, toLeft, at, n), true
	}
	for depth := stepBytes; depth < maxPositionBytes; depth += stepBytes {
		for _, path := range [...][]byte{before, after} {
			for _, side := range [...]byte{toRight, toLeft} {
				if len(path) < depth {
					continue
				}
				if place = appendStep(path[:depth], side, at, n); bytes.Compare(before, place) < 0 && bytes.Compare(place, after) < 0 {
					return place, true
				}
			}
		}
	}
	return nil, false
}

// isPosition reports whether name has a valid length for a position.
func isPosition(name []byte) bool {
	return len(name) > 0 && len(name) <= maxPositionBytes && len(name)%stepBytes == 0
}
