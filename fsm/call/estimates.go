package call

import (
	"iter"
	"math"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file has the Allocates functions of commands that combine sets or sorted sets. A write must
// have its destination as the first argument. The estimates decide whether a logged write runs, so
// changing them needs a feature level.

// HasEstimate reports whether the command has Needs or Allocates.
func (c *Command) HasEstimate() bool { return c.Needs != nil || c.Allocates != nil }

// Elements returns the length of a list, set or sorted set, and 0 for any other entry or nil.
func Elements(e *keyspace.Entry) int {
	switch {
	case e == nil:
	case e.Kind() == keyspace.KindList:
		return e.List().Len()
	case e.Kind() == keyspace.KindSet:
		return e.Set().Len()
	case e.Kind() == keyspace.KindZSet:
		return e.ZSet().Len()
	}
	return 0
}

// sourceSizes yields the bytes that the members of each source take in a large result.
func sourceSizes(c *ReadCall, cmd *Command) iter.Seq[int64] {
	const memberBytes, scoreBytes = 56, 40
	return func(yield func(int64) bool) {
		keys, _ := cmd.AppendKeys(nil, c.Args)
		for _, k := range keys {
			var bytes int64
			if e := c.Peek(c.Args[k]); Elements(e) > 0 {
				n, packed := int64(Elements(e)), e.Encoding() == "intset" || e.Encoding() == "listpack"
				if bytes = int64(e.MemUsage()); packed {
					bytes += n * memberBytes
				}
				if cmd.ACL&command.SortedSet != 0 && (packed || e.Kind() == keyspace.KindSet) {
					bytes += n * scoreBytes
				}
			}
			if (cmd.Write == nil || k != 1) && !yield(bytes) {
				return
			}
		}
	}
}

// UnionBytes assumes that the sources have no common members.
func UnionBytes(c *ReadCall, cmd *Command) (bytes int64) {
	for size := range sourceSizes(c, cmd) {
		bytes += size
	}
	if cmd.ACL&command.SortedSet != 0 {
		return 2 * bytes // The scores are first summed in a table.
	}
	return bytes
}

// IntersectionBytes returns the size of the smallest source.
func IntersectionBytes(c *ReadCall, cmd *Command) int64 {
	bytes := int64(math.MaxInt64)
	for size := range sourceSizes(c, cmd) {
		bytes = min(bytes, size)
	}
	if bytes == math.MaxInt64 { // The arguments are invalid.
		return 0
	}
	return bytes
}

// DifferenceBytes returns the size of the first source.
func DifferenceBytes(c *ReadCall, cmd *Command) int64 {
	for size := range sourceSizes(c, cmd) {
		return size
	}
	return 0
}
