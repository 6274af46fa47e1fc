package call

import (
	"iter"
	"math"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A short command such as SUNIONSTORE can allocate more memory than the process has.
// Command.Allocates estimates the bytes in advance, so that the command can be refused.
//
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

// memberBytes is what a member of a large set takes beside its text, and a score adds scoreBytes.
const memberBytes, scoreBytes = 56, 40

// sourceSizes yields the bytes that each source's members take in a large result, and its entry or nil.
func sourceSizes(c *ReadCall, cmd *Command) iter.Seq2[int64, *keyspace.Entry] {
	return func(yield func(int64, *keyspace.Entry) bool) {
		keys, _ := cmd.AppendKeys(nil, c.Args)
		for _, k := range keys {
			var bytes int64
			e := c.Peek(c.Args[k])
			if Elements(e) > 0 {
				n, packed := int64(Elements(e)), e.Encoding() == "intset" || e.Encoding() == "listpack"
				if bytes = int64(e.MemUsage()); packed {
					bytes += n * memberBytes
				}
				if cmd.ACL&command.SortedSet != 0 && (packed || e.Kind() == keyspace.KindSet) {
					bytes += n * scoreBytes
				}
			}
			if (cmd.Write == nil || k != 1) && !yield(bytes, e) {
				return
			}
		}
	}
}

// UnionBytes returns the sum of the sources. If that is large, it omits the members that another
// source has in common with the largest one.
func UnionBytes(c *ReadCall, cmd *Command) int64 {
	const worthComparing = 4 << 20
	var largest *keyspace.Entry
	var sum, bytes int64
	for size, e := range sourceSizes(c, cmd) {
		if sum += size; size > bytes {
			largest, bytes = e, size
		}
	}
	if sum < worthComparing {
		return sum
	}
	for size, e := range sourceSizes(c, cmd) {
		if size > 0 && e != largest {
			bytes += min(size, bytesNotIn(largest, e))
		}
	}
	return bytes
}

// bytesNotIn returns what the members of e add to a union with other.
func bytesNotIn(other, e *keyspace.Entry) (bytes int64) {
	count := func(member []byte) bool {
		if !hasMember(other, member) {
			bytes += int64(len(member)) + memberBytes + scoreBytes
		}
		return true
	}
	if e.Kind() == keyspace.KindSet {
		e.Set().Each(count)
	}
	if e.Kind() == keyspace.KindZSet {
		e.ZSet().Range(0, e.ZSet().Len(), false, func(member []byte, _ float64) bool { return count(member) })
	}
	return bytes
}

func hasMember(e *keyspace.Entry, member []byte) bool {
	if e.Kind() == keyspace.KindZSet {
		_, ok := e.ZSet().Score(member)
		return ok
	}
	return e.Kind() == keyspace.KindSet && e.Set().Contains(member)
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
