package stringcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// growthBytes is what a string takes that gets a byte at an offset: if it has to become longer there are two of it for a moment.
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

// valueNeeds is for commands that replace a string and reply it: a reply for which there is no room would be lost.
func valueNeeds(c *call.ReadCall, _ *call.Command) int64 {
	if e := c.Peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindString {
		return int64(e.StrLen())
	}
	return 0
}

func setNeeds(c *call.ReadCall, cmd *call.Command) int64 {
	for _, a := range c.Args[3:] {
		if call.IsWord(a, "GET") {
			return valueNeeds(c, cmd)
		}
	}
	return 0
}

// replaces returns the InPlace of a command that gives keys a string: pairs of both begin at the argument first, and the value is so far
// behind its key.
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

// setInPlace is for SET, behind whose value are options.
func setInPlace(c *call.ReadCall) bool { return previousSize(c, c.Args[1]) >= len(c.Args[2]) }

// incrInPlace is for commands that change the number in a string.
func incrInPlace(c *call.ReadCall) bool { return previousSize(c, c.Args[1]) >= 0 }

// writesWithin returns the InPlace of a command that changes a part of a string. needs is its Needs: 0 if the string is long enough.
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
