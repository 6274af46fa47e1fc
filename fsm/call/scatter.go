package call

import (
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file has common values for Command.Scatter, which helps to estimate the memory that a write
// needs. An open snapshot shares values with the keyspace, so a write must copy each part that it
// changes. Scatter returns at how many separate places that may happen.

// ScattersAll is Command.Scatter for a write that may change all of a value.
func ScattersAll([][]byte) int64 { return math.MaxInt32 }

// ScattersCount returns Command.Scatter for a write with an optional count, where 0 may mean all
// elements. fromEnd is the count's position, starting with 1 for the last argument.
func ScattersCount(fromEnd int) func([][]byte) int64 {
	return func(args [][]byte) int64 {
		count, given := keyspace.ParseInt(args[max(len(args)-fromEnd, 0)])
		if !given {
			return 1
		}
		if count = max(count, -count); count <= 0 {
			return ScattersAll(args)
		}
		return min(count, ScattersAll(args))
	}
}
