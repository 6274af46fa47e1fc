package stringcmd

import "github.com/quorate/quorate/fsm/call"

// BITFIELD stores integers of 1 to 64 bits at any bit offset of a string. They use two's
// complement, with the most significant bit first.

// overflow selects what happens to a value that is out of range for its type.
type overflow uint8

const (
	overflowWrap overflow = iota // Discard the high bits.
	overflowSat                  // Use the type's minimum or maximum.
	overflowFail                 // Write nothing, and reply with null.
)

// intType is the type of an integer: i1 to i64, u1 to u63.
type intType struct {
	signed bool
	bits   int64
}

// parseIntType parses a type. As in Redis a zero byte ends it.
func parseIntType(arg []byte) (t intType, ok bool) {
	word := call.CString(arg)
	if word == "" || word[0] != 'i' && word[0] != 'u' || len(word) < 2 || len(word) > 3 || word[1] == '0' {
		return t, false
	}
	t.signed = word[0] == 'i'
	for _, d := range word[1:] {
		if d < '0' || d > '9' {
			return t, false
		}
		t.bits = t.bits*10 + int64(d-'0')
	}
	return t, t.bits <= 63 || t.signed && t.bits == 64
}

// get returns the integer at a bit offset of s. Bits beyond the end are 0.
func (t intType) get(s []byte, at int64) int64 {
	var v uint64
	for left, i := t.bits, at>>3; left > 0; i++ {
		var b byte
		if i < int64(len(s)) {
			b = s[i]
		}
		b <<= at & 7
		n := min(8-at&7, left)
		v = v<<n | uint64(b>>(8-n))
		at += n
		left -= n
	}
	return t.wrap(v)
}

// set writes v at a bit offset of s, which must be long enough.
func (t intType) set(s []byte, at, v int64) {
	for left := t.bits; left > 0; {
		n := min(8-at&7, left)
		left -= n
		mask := byte(1<<n-1) << (8 - n - at&7)
		b := &s[at>>3]
		*b = *b&^mask | byte(v>>left)<<(8-n-at&7)&mask
		at += n
	}
}

// wrap truncates v to the type's width, and extends the sign if the type is signed.
func (t intType) wrap(v uint64) int64 {
	shift := 64 - t.bits
	if t.signed {
		return int64(v<<shift) >> shift
	}
	return int64(v << shift >> shift)
}

// limits returns the smallest and the largest integer of the type.
func (t intType) limits() (lo, hi int64) {
	if t.signed {
		hi = int64(uint64(1)<<(t.bits-1) - 1)
		return -hi - 1, hi
	}
	return 0, int64(uint64(1)<<t.bits - 1)
}

// add returns old + by under the overflow policy o, or false if nothing must be written. old must
// be in the type's range.
func (t intType) add(old, by int64, o overflow) (int64, bool) {
	lo, hi := t.limits()
	// The guards keep both differences from overflowing. For example, hi-old can overflow only if
	// old is negative and the type has 64 bits.
	switch {
	case by > 0 && (old >= 0 || t.bits < 64) && by > hi-old:
		return t.applyOverflow(uint64(old)+uint64(by), hi, o)
	case by < 0 && (old < 0 || t.bits < 64) && by < lo-old:
		return t.applyOverflow(uint64(old)+uint64(by), lo, o)
	}
	return old + by, true
}

// fit returns v under the overflow policy o, or false if nothing must be written. As in Redis, a
// negative v counts as too large for an unsigned type.
func (t intType) fit(v int64, o overflow) (int64, bool) {
	lo, hi := t.limits()
	switch {
	case v > hi || !t.signed && v < 0:
		return t.applyOverflow(uint64(v), hi, o)
	case v < lo:
		return t.applyOverflow(uint64(v), lo, o)
	}
	return v, true
}

func (t intType) applyOverflow(v uint64, nearest int64, o overflow) (int64, bool) {
	switch o {
	case overflowWrap:
		return t.wrap(v), true
	case overflowSat:
		return nearest, true
	}
	return 0, false
}
