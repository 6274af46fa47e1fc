package call

import (
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file lets commands such as BLPOP and XREAD declare which elements they need
// (Command.Extents). A command with keys in several shards runs in one of them, and the others send
// it their values. Without extents, popping one element would transfer the whole list.

// Extent bounds the elements of one collection that a command can see or remove. A cross-shard
// operation then transfers only those. The command may add any elements.
type Extent struct {
	Key  []byte
	Kind keyspace.Kind

	// Count is the number of elements at each end of a list or sorted set, or of stream entries.
	Count int64
	// Member is the member of a set.
	Member []byte

	// After is the ID after which a stream is read. If Grouped is set, it refers to the pending entries
	// of Consumer, except that MaxStreamID selects the entries that Group has not read. For a time
	// series, it has the earliest time that is needed.
	After           keyspace.StreamID
	Grouped         bool
	Group, Consumer []byte
	Claims          bool // The command may deliver any pending entry.

	// Repeat, if set, is the command for this key alone. The key's shard runs it in place of the
	// command's effects, which depend on elements outside the extent.
	Repeat [][]byte
}

// Unlimited is the Count of an Extent without a limit.
const Unlimited = math.MaxInt32

// Ends returns extents of count elements at both ends of each key.
func Ends(kind keyspace.Kind, keys [][]byte, count int64) []Extent {
	all := make([]Extent, len(keys))
	for i, key := range keys {
		all[i] = Extent{Key: key, Kind: kind, Count: min(max(count, 1), Unlimited)}
	}
	return all
}

// PopExtents returns the Extents function for the arguments "key [key ...] timeout".
func PopExtents(kind keyspace.Kind) func([][]byte) []Extent {
	return func(args [][]byte) []Extent { return Ends(kind, args[1:len(args)-1], 1) }
}

// MultiPopExtents returns the Extents function for "numkeys key [key ...] end [COUNT count]", where
// numkeys is args[at].
func MultiPopExtents(kind keyspace.Kind, at int) func([][]byte) []Extent {
	return func(args [][]byte) []Extent {
		n, _ := keyspace.ParseInt(args[at])
		rest := args[at+1:]
		if n < 1 || n >= int64(len(rest)) {
			return nil
		}
		count, _ := keyspace.ParseInt(rest[len(rest)-1]) // Without COUNT, the last argument is not a number.
		return Ends(kind, rest[:n], count)
	}
}

// Since returns the extent of an object's elements from a time on.
func Since(t uint64) []Extent {
	return []Extent{{Kind: keyspace.KindObject, After: keyspace.StreamID{MS: t}}}
}
