package vsetcmd

import (
	"fmt"

	"github.com/quorate/quorate/fsm/call"
)

const (
	errVector     = "ERR invalid vector specification"
	errEF         = "ERR invalid EF"
	errFilterCost = "ERR the FILTER expression needs too many steps for this set: use a simpler one"
)

// errArity differs from call.ErrArity in that the name stays in upper case, as in Redis.
func errArity(name string) string { return "ERR wrong number of arguments for '" + name + "' command" }

func errDimension(got, want int) string {
	return fmt.Sprintf("ERR Vector dimension mismatch - got %d but set has %d", got, want)
}

func errInputDimension(got, want int) string {
	return fmt.Sprintf("ERR Input dimension mismatch for projection - got %d but projection expects %d", got, want)
}

// failed writes the error reply unless it is empty, and reports whether it did.
func failed(c *call.ReadCall, failure string) bool {
	if failure != "" {
		c.Error(failure)
	}
	return failure != ""
}
