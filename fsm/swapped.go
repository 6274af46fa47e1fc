package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A SWAPDB on a server with several groups is a step in the log of each (slots/swap.go). It may come twice, from whoever has it carried
// out, and late: so each has a number, and a group exchanges databases only for a higher one than the last.

// Swap returns the step that exchanges two databases of the group, once for a number.
func Swap(number uint64, a, b int) Op {
	return internalOp("#swapdb", strconv.FormatUint(number, 10), strconv.Itoa(a), strconv.Itoa(b))
}

// swapOnce implements #swapdb number index1 index2.
func swapOnce(c *frame) {
	number, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	all := c.m.Databases.early
	if c.m.Databases.said > 0 {
		all = keyspace.MostDatabases // whoever has it carried out knows how many there are
	}
	a, b, problem := SwapArgs(c.Args[1:], all)
	if err != nil || problem != "" {
		c.Error(call.ErrDBIndex)
		return
	}
	if number > c.m.swapped {
		c.m.swapped = number
		c.swap(a, b)
		c.Propagate(wordSwapDB, c.Args[2], c.Args[3])
	}
	c.OK()
}
