package stringcmd

import (
	"encoding/binary"
	"math/bits"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// bitcountStart describes BITCOUNT with a start but no end, which requires a feature level.
var bitcountStart = call.Option{Word: "START", From: 2, Level: rules.LaterCommands, In: func(args [][]byte) bool { return len(args) == 3 }}

// bitcount implements BITCOUNT key [start [end [BYTE | BIT]]]. A missing key has no set bits. Its
// range is validated only if the call is strict.
//
// Source: Redis 7.0 docs for BITCOUNT, and Valkey 8.0 for a start without an end.
func bitcount(c *call.ReadCall) {
	if !checkBitRange(c, 2) {
		return
	}
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	if e == nil {
		c.Int(0)
		return
	}
	var buf [20]byte
	s := e.Str(buf[:])
	if n := len(c.Args); n > 5 {
		c.Error(call.ErrSyntax)
		return
	} else if n == 2 {
		c.Scanned(int64(len(s)) * 8 / bitsPerStep)
		c.Int(countBits(s, 0, int64(len(s))*8))
		return
	}
	start, ok := c.IntArg(2)
	if !ok {
		return
	}
	end := int64(-1)
	if len(c.Args) > 3 {
		if end, ok = c.IntArg(3); !ok {
			return
		}
	}
	if start < 0 && end < 0 && start > end {
		c.Int(0)
		return
	}
	unit := int64(8)
	if len(c.Args) == 5 {
		if unit, ok = bitUnit(&c.Request, 4); !ok {
			return
		}
	}
	from, to := bitRange(s, start, end, unit)
	c.Scanned((to - from) / bitsPerStep)
	c.Int(countBits(s, from, to))
}

// bitUnit parses argument i, BIT or BYTE, and returns how many bits that is.
func bitUnit(c *call.Request, i int) (int64, bool) {
	switch {
	case call.IsWord(c.Args[i], "BIT"):
		return 1, true
	case call.IsWord(c.Args[i], "BYTE"):
		return 8, true
	}
	c.Error(call.ErrSyntax)
	return 0, false
}

// bitRange converts two inclusive indexes to the bit range [from, to) of s. Negative indexes count
// from the end. The range is empty if from >= to.
func bitRange(s []byte, start, end, unit int64) (from, to int64) {
	n := int64(len(s)) * 8 / unit
	if start < 0 {
		start = max(start+n, 0)
	}
	if end < 0 {
		end = max(end+n, 0)
	}
	end = min(end, n-1)
	if start > end {
		return 0, 0
	}
	return start * unit, (end + 1) * unit
}

// countBits counts the set bits in [from, to).
func countBits(s []byte, from, to int64) int64 {
	if from >= to {
		return 0
	}
	first, last := from>>3, (to-1)>>3
	before := s[first] & (0xff << (8 - from&7)) // bits left of the range
	after := s[last] & (0xff >> ((to-1)&7 + 1)) // and right of it
	n := -bits.OnesCount8(before) - bits.OnesCount8(after)
	s = s[first : last+1]
	for ; len(s) >= 32; s = s[32:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(s)) +
			bits.OnesCount64(binary.LittleEndian.Uint64(s[8:])) +
			bits.OnesCount64(binary.LittleEndian.Uint64(s[16:])) +
			bits.OnesCount64(binary.LittleEndian.Uint64(s[24:]))
	}
	for ; len(s) >= 8; s = s[8:] {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(s))
	}
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return int64(n)
}

// bitpos implements BITPOS key bit [start [end [BYTE | BIT]]]. Reply: the position, or -1 if there
// is none. A search for 0 without an end treats the string as padded with zeros.
//
// Source: Redis 7.0 docs for BITPOS.
func bitpos(c *call.ReadCall) {
	bit, ok := c.IntArg(2)
	if !ok {
		return
	}
	if bit != 0 && bit != 1 {
		c.Error(errBitArgument)
		return
	}
	if !checkBitRange(c, 3) {
		return
	}
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	if e == nil {
		c.Int(-bit)
		return
	}
	var buf [20]byte
	s := e.Str(buf[:])
	if len(c.Args) > 6 {
		c.Error(call.ErrSyntax)
		return
	}
	start, end, unit := int64(0), int64(len(s))-1, int64(8)
	if len(c.Args) > 3 {
		if start, ok = c.IntArg(3); !ok {
			return
		}
	}
	if len(c.Args) == 6 {
		if unit, ok = bitUnit(&c.Request, 5); !ok {
			return
		}
	}
	if len(c.Args) > 4 {
		if end, ok = c.IntArg(4); !ok {
			return
		}
	}
	from, to := bitRange(s, start, end, unit)
	pos := findBit(s, from, to, byte(bit))
	if pos < 0 {
		c.Scanned((to - from) / bitsPerStep)
	} else {
		c.Scanned((pos - from) / bitsPerStep)
	}
	if pos < 0 && bit == 0 && from < to && len(c.Args) < 5 {
		pos = to
	}
	c.Int(pos)
}

// findBit returns the first position in [from, to) that has the given bit, or -1.
func findBit(s []byte, from, to int64, bit byte) int64 {
	// XOR with flip turns the wanted bits into ones. Runs without a match are skipped eight bytes
	// at a time.
	flip := bit - 1
	skip := uint64(0)
	if bit == 0 {
		skip = ^skip
	}
	for at := from; at < to; {
		i := at >> 3
		if at&7 == 0 && to-at >= 64 && binary.LittleEndian.Uint64(s[i:]) == skip {
			at += 64
			continue
		}
		if b := (s[i] ^ flip) << (at & 7); b != 0 {
			if at += int64(bits.LeadingZeros8(b)); at < to {
				return at
			}
			return -1
		}
		at = (i + 1) << 3
	}
	return -1
}

// checkBitRange validates the start, end and unit of BITCOUNT or BITPOS, or writes the error. The
// start is argument i. Only a strict call checks them this early, before the key is looked up.
func checkBitRange(c *call.ReadCall, i int) bool {
	if len(c.Args) <= i || !c.Strict() {
		return true
	}
	if len(c.Args) > i+3 {
		c.Error(call.ErrSyntax)
		return false
	}
	_, ok := c.IntArg(i)
	if ok && len(c.Args) == i+3 {
		_, ok = bitUnit(&c.Request, i+2)
	}
	if ok && len(c.Args) > i+1 {
		_, ok = c.IntArg(i + 1)
	}
	return ok
}

// bitsPerStep converts a range of bits for call.ReadCall.Scanned.
const bitsPerStep = 64 * 8
