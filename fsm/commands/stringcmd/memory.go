package stringcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file predicts the memory of string writes for the command table. A replica cannot refuse a
// committed command for lack of memory, so Needs functions tell the primary in advance how many
// bytes a command allocates. InPlace functions report that a write cannot grow the data, so it may
// run even if the process is out of memory. Ranges functions list the bytes that a write may
// change, so that a rollback needs no copy of the whole string.

// growthBytes returns the memory needed to write a string up to the offset last. If the string must
// grow, that is its whole new size, because the old and new copies briefly coexist.
func growthBytes(c *call.ReadCall, key []byte, last int64) int64 {
	old := int64(0)
	if e := c.Peek(key); e != nil && e.Kind() == keyspace.KindString {
		old = int64(e.StrLen())
	}
	if last < old || last >= keyspace.MaxString {
		return 0
	}
	return last + 1
}

func setbitNeeds(c *call.ReadCall, _ *call.Command) int64 {
	bit, ok := bitOffset(c, 2, 0)
	if !ok {
		return 0
	}
	return growthBytes(c, c.Args[1], bit>>3)
}

func bitfieldNeeds(c *call.ReadCall, _ *call.Command) int64 {
	_, last, ok := fieldOps(c)
	if !ok || last < 0 {
		return 0
	}
	return growthBytes(c, c.Args[1], last>>3)
}

func setrangeNeeds(c *call.ReadCall, _ *call.Command) int64 {
	offset, ok := keyspace.ParseInt(c.Args[2])
	if !ok || offset < 0 || offset >= keyspace.MaxString || len(c.Args) < 4 || len(c.Args[3]) == 0 {
		return 0
	}
	return growthBytes(c, c.Args[1], offset+int64(len(c.Args[3]))-1)
}

func appendNeeds(c *call.ReadCall, _ *call.Command) int64 {
	if e := c.Peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindString {
		return int64(e.StrLen() + len(c.Args[2]))
	}
	return 0
}

// valueNeeds returns the size of the old string, for commands that replace or delete it and reply
// with it. Without memory for the reply, that value would be lost.
func valueNeeds(c *call.ReadCall, _ *call.Command) int64 {
	if e := c.Peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindString {
		return int64(e.StrLen())
	}
	return 0
}

// setReturnsOld reports whether a SET may have the option GET.
func setReturnsOld(args [][]byte) bool {
	for _, a := range args[3:] {
		if call.IsWord(a, "GET") {
			return true
		}
	}
	return false
}

// replaces returns the InPlace function of a command that sets keys to strings. The first key is at
// index first, and each value is valueOffset arguments after its key.
func replaces(first, valueOffset int) func(*call.ReadCall) bool {
	return func(c *call.ReadCall) bool {
		for i := first; i+valueOffset < len(c.Args); i += valueOffset + 1 {
			if previousSize(c, c.Args[i]) < len(c.Args[i+valueOffset]) {
				return false
			}
		}
		return true
	}
}

// setInPlace is the InPlace function of SET, whose value may be followed by options.
func setInPlace(c *call.ReadCall) bool { return previousSize(c, c.Args[1]) >= len(c.Args[2]) }

// incrInPlace reports whether the key of INCR or a similar command already exists.
func incrInPlace(c *call.ReadCall) bool { return previousSize(c, c.Args[1]) >= 0 }

// writesWithin returns the InPlace function of a command that changes part of a string. needs must
// return 0 if the string is already long enough.
func writesWithin(needs func(*call.ReadCall, *call.Command) int64) func(*call.ReadCall) bool {
	return func(c *call.ReadCall) bool { return needs(c, nil) == 0 }
}

// previousSize returns the size in bytes of a key's value, or -1 if the key is missing.
func previousSize(c *call.ReadCall, key []byte) int {
	e := c.Peek(key)
	switch {
	case e == nil:
		return -1
	case e.Kind() != keyspace.KindString:
		return e.MemUsage()
	case c.Transferred(key): // Another shard may have sent only the size.
		if n, err := strconv.Atoi(string(e.Str(nil))); err == nil {
			return n
		}
	}
	return e.StrLen()
}

// The following functions implement call.Command.Ranges.

func appendRanges(_ *call.ReadCall, visit func(offset, n int64)) { visit(0, 0) }

func setrangeRanges(c *call.ReadCall, visit func(offset, n int64)) {
	if offset, ok := c.IntArg(2); ok && offset >= 0 {
		visit(offset, int64(len(c.Args[3])))
	}
}

func setbitRanges(c *call.ReadCall, visit func(offset, n int64)) {
	if bit, ok := bitOffset(c, 2, 0); ok {
		visit(bit>>3, 1)
	}
}

func bitfieldRanges(c *call.ReadCall, visit func(offset, n int64)) {
	const widest = 9 // 64 bits that are not aligned.
	ops, _, _ := fieldOps(c)
	for _, op := range ops {
		visit(op.at>>3, widest)
	}
}
