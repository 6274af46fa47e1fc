// Package checksum adds checksums to a node's small files and records, and verifies them on
// reading. Earlier releases ignore the checksums.
//
// The 64-bit CRC can locate a single flipped bit, so such damage is repaired. The probability of
// mistaking other damage for it is the number of bits divided by 2^64.
//
// Data from earlier releases has no checksum, and is accepted only in exactly the format that they
// wrote. An unknown JSON member is an error, because it could be a checksum with a damaged name.
package checksum

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/bits"

	"github.com/quorate/quorate/fsm/crc64"
)

// ErrDamaged is returned for what isn't as it was written and can't be repaired.
var ErrDamaged = errors.New("it is damaged")

// State says what a checksum has shown.
type State int

// The states of what was read.
const (
	Missing  State = iota // written by a release without checksums, or damaged
	Right                 // as it was written
	Repaired              // a single bit was wrong
)

var table = crc64.New(0xc96c5795d7870f42)

func sum(b []byte) uint64 { return ^table.Update(^uint64(0), b) }

// repair returns b with the one bit changed that makes got its checksum, nil if there is none. The checksum
// changes by the same bits whatever else b holds: those that the changed byte alone, and the zeros behind
// it, leave in the register.
func repair(b []byte, got uint64) []byte {
	change := sum(b) ^ got
	var left [8]uint64
	for bit := range left {
		left[bit] = table.Update(0, []byte{1 << bit})
	}
	for i := len(b) - 1; i >= 0; i-- {
		for bit := range left {
			if left[bit] == change {
				out := append([]byte(nil), b...)
				out[i] ^= 1 << bit
				return out
			}
			left[bit] = table.Update(left[bit], []byte{0})
		}
	}
	return nil
}

// verify looks at content whose checksum, in the form that encode gives it, is at the end.
func verify(content, end []byte, encode func(uint64) []byte, decode func([]byte) (uint64, bool)) ([]byte, State) {
	wrong := 0
	for i, c := range encode(sum(content)) {
		wrong += bits.OnesCount8(c ^ end[i])
	}
	switch wrong {
	case 0:
		return content, Right
	case 1:
		return content, Repaired
	}
	if got, ok := decode(end); ok {
		if content = repair(content, got); content != nil {
			return content, Repaired
		}
	}
	return nil, Missing
}

// Append adds to a value the checksum of it and of the key under which it is stored.
func Append(key string, value []byte) []byte {
	return binary.BigEndian.AppendUint64(value[:len(value):len(value)], sum(append([]byte(key), value...)))
}

// Cut returns a value without the checksum that Append has added.
func Cut(key string, value []byte) ([]byte, State) {
	at := len(value) - 8
	if at < 0 {
		return nil, Missing
	}
	content, state := verify(append([]byte(key), value[:at]...), value[at:],
		func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) },
		func(b []byte) (uint64, bool) { return binary.BigEndian.Uint64(b), true })
	if state == Missing || string(content[:len(key)]) != key {
		return nil, Missing // the key isn't what was damaged: it was asked for
	}
	return content[len(key):], state
}

// hexadecimal returns the text of a checksum and what follows it.
func hexadecimal(n uint64, end string) []byte {
	return append(hex.AppendEncode(nil, binary.BigEndian.AppendUint64(nil, n)), end...)
}
