package stringcmd

import (
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// bitOperation is an operation of BITOP.
type bitOperation struct {
	name         string
	minSources   int  // The minimum number of source keys.
	afterRedis70 bool // Redis 7.0 does not support it.
	combine      func(dst []byte, others [][]byte)
}

var bitOperations = []bitOperation{
	{"AND", 1, false, fold(andBits)},
	{"OR", 1, false, fold(orBits)},
	{"XOR", 1, false, fold(xorBits)},
	{"NOT", 1, false, func(dst []byte, _ [][]byte) { notBits(dst) }},
	{"DIFF", 2, true, fold(andNotBits)},
	{"DIFF1", 2, true, diff1Bits},
	{"ANDOR", 2, true, andorBits},
	{"ONE", 1, true, oneBits},
}

// bitopOptions describes the operations of BITOP that require a feature level. Only the first
// argument is checked, because the others are keys.
func bitopOptions() (options []call.Option) {
	for _, op := range bitOperations {
		if op.afterRedis70 {
			options = append(options, call.Option{Word: op.name, From: 1, Level: rules.LaterCommands,
				In: func(args [][]byte) bool { return len(args) > 1 && call.IsWord(args[1], op.name) }})
		}
	}
	return options
}

// bitop implements BITOP operation destkey key [key ...]. Reply: the length of the result, which is
// that of the longest source. Shorter sources are padded with zero bytes, and a missing key counts
// as an empty string. An empty result deletes the destination.
//
// Source: Redis 7.0 docs for BITOP, and 8.2 for the operations from DIFF on.
func bitop(c *call.WriteCall) {
	i := slices.IndexFunc(bitOperations, func(op bitOperation) bool { return call.IsWord(c.Args[1], op.name) })
	if i < 0 {
		c.Error(call.ErrSyntax)
		return
	}
	op := &bitOperations[i]
	switch n := len(c.Args) - 3; {
	case n < op.minSources:
		c.Error("ERR BITOP " + op.name + " must be called with at least two source keys.")
		return
	case n > 1 && op.name == "NOT":
		c.Error(errBitopNot)
		return
	}
	sources := make([][]byte, len(c.Args)-3)
	length := 0
	for i, key := range c.Args[3:] {
		e, ok := c.Take(key, keyspace.KindString)
		if !ok {
			return
		}
		if e != nil {
			sources[i] = e.Str(nil)
			length = max(length, len(sources[i]))
		}
	}
	dest := c.Args[2]
	if length == 0 {
		if c.Remove(dest) {
			c.Changed('g', "del", dest)
			if op.afterRedis70 {
				c.Propagate(wordDel, dest)
			}
		}
		c.Int(0)
		return
	}
	result := make([]byte, length)
	copy(result, sources[0])
	op.combine(result, sources[1:])
	c.Put(dest, keyspace.NewOwnedString(result))
	c.Changed('$', "set", dest)
	// This must follow Put, which propagates the deletion of an expired destination.
	if op.afterRedis70 {
		propagateString(c, dest, result, false, 0)
	}
	c.Int(int64(length))
}

// bitopNeeds is call.CopyNeeds, doubled for the newer operations, which may need a temporary
// bitmap.
func bitopNeeds(c *call.ReadCall, cmd *call.Command) int64 {
	n := call.CopyNeeds(c, cmd)
	if cmd.LaterOption(c.Args, rules.First) != nil {
		n *= 2
	}
	return n
}

// fold returns a function that applies op to dst and each source in turn.
func fold(op func(dst, src []byte)) func(dst []byte, others [][]byte) {
	return func(dst []byte, others [][]byte) {
		for _, s := range others {
			op(dst, s)
		}
	}
}

// anyBits returns the OR of the sources.
func anyBits(length int, sources [][]byte) []byte {
	found := make([]byte, length)
	fold(orBits)(found, sources)
	return found
}

// diff1Bits sets dst to the bits that are set in any of the others, but not in dst.
func diff1Bits(dst []byte, others [][]byte) {
	notBits(dst)
	andBits(dst, anyBits(len(dst), others))
}

// andorBits keeps the bits of dst that are also set in any of the others.
func andorBits(dst []byte, others [][]byte) { andBits(dst, anyBits(len(dst), others)) }

// oneBits sets dst to the bits that are set in exactly one source, counting dst itself.
func oneBits(dst []byte, others [][]byte) {
	several := make([]byte, len(dst))
	for _, s := range others {
		seen, twice := dst, several
		for ; len(s) >= 8; seen, twice, s = seen[8:], twice[8:], s[8:] {
			a, b := binary.NativeEndian.Uint64(seen), binary.NativeEndian.Uint64(s)
			binary.NativeEndian.PutUint64(twice, binary.NativeEndian.Uint64(twice)|a&b)
			binary.NativeEndian.PutUint64(seen, a|b)
		}
		for i, b := range s {
			twice[i] |= seen[i] & b
			seen[i] |= b
		}
	}
	notBits(several)
	andBits(dst, several)
}

// andBits sets dst to dst AND src. src must not be longer than dst.
func andBits(dst, src []byte) {
	clear(dst[len(src):])
	for ; len(src) >= 8; dst, src = dst[8:], src[8:] {
		binary.NativeEndian.PutUint64(dst, binary.NativeEndian.Uint64(dst)&binary.NativeEndian.Uint64(src))
	}
	for i, b := range src {
		dst[i] &= b
	}
}

// orBits sets dst to dst OR src. src must not be longer than dst.
func orBits(dst, src []byte) {
	for ; len(src) >= 8; dst, src = dst[8:], src[8:] {
		binary.NativeEndian.PutUint64(dst, binary.NativeEndian.Uint64(dst)|binary.NativeEndian.Uint64(src))
	}
	for i, b := range src {
		dst[i] |= b
	}
}

// andNotBits sets dst to dst AND NOT src. src must not be longer than dst.
func andNotBits(dst, src []byte) {
	for ; len(src) >= 8; dst, src = dst[8:], src[8:] {
		binary.NativeEndian.PutUint64(dst, binary.NativeEndian.Uint64(dst)&^binary.NativeEndian.Uint64(src))
	}
	for i, b := range src {
		dst[i] &^= b
	}
}

// xorBits sets dst to dst XOR src. src must not be longer than dst.
func xorBits(dst, src []byte) {
	for ; len(src) >= 8; dst, src = dst[8:], src[8:] {
		binary.NativeEndian.PutUint64(dst, binary.NativeEndian.Uint64(dst)^binary.NativeEndian.Uint64(src))
	}
	for i, b := range src {
		dst[i] ^= b
	}
}

// notBits inverts dst.
func notBits(dst []byte) {
	for ; len(dst) >= 8; dst = dst[8:] {
		binary.NativeEndian.PutUint64(dst, ^binary.NativeEndian.Uint64(dst))
	}
	for i := range dst {
		dst[i] = ^dst[i]
	}
}
