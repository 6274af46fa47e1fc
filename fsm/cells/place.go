package cells

import (
	"bytes"
	"encoding/binary"

	"github.com/quorate/quorate/fsm/stamp"
)

// The elements of a list stand in the order of their places, compared as bytes. A place is a path of steps, each a side, a stamp, and a number that counts what
// the stamp has put into the list. To the right later steps are higher, to the left lower. As a stamp is above all that was seen, one step is enough at both
// ends, and what one command has pushed stays together. Between two elements the path grows.

const (
	toLeft, toRight = 0x40, 0x80
	stepBytes       = 1 + 8 + 4

	// longestPlace is reached by inserting again and again between the last two that were inserted. Then the list is written anew.
	longestPlace = 40 * stepBytes
)

func appendStep(path []byte, side byte, at stamp.Stamp, n int) []byte {
	when, nth := uint64(at), uint32(n)
	if side == toLeft {
		when, nth = ^when, ^nth
	}
	place := append(append(make([]byte, 0, len(path)+stepBytes), path...), side)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(place, when), nth)
}

// Place returns that of the nth element of a stamp, between two others; nil is an end of the list. False: there is no room.
func Place(before, behind []byte, at stamp.Stamp, n int) (place []byte, ok bool) {
	switch {
	case behind == nil:
		return appendStep(nil, toRight, at, n), true
	case before == nil:
		return appendStep(nil, toLeft, at, n), true
	}
	for depth := stepBytes; depth < longestPlace; depth += stepBytes {
		for _, path := range [...][]byte{before, behind} {
			for _, side := range [...]byte{toRight, toLeft} {
				if len(path) < depth {
					continue
				}
				if place = appendStep(path[:depth], side, at, n); bytes.Compare(before, place) < 0 && bytes.Compare(place, behind) < 0 {
					return place, true
				}
			}
		}
	}
	return nil, false
}

// isPlace reports whether a name can be one.
func isPlace(name []byte) bool {
	return len(name) > 0 && len(name) <= longestPlace && len(name)%stepBytes == 0
}
