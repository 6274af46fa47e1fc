package sketchcmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
)

// The effect of a write is the command that append-only files, Redis replicas and secondary regions
// receive. This file builds it for writes that add several items to a probabilistic value.
//
// As in Redis, each item of a command such as BF.MADD succeeds or fails separately. A failed item
// changes nothing, and is left out of the effect: the receiver may have the memory that was refused
// here, and a secondary region takes any error for a sign that its data differs.

// itemEffect is a command without its failed items. It is nil if the command is its own effect.
type itemEffect [][]byte

// note records the result of the next item, whose arguments are args[from:to].
func (e *itemEffect) note(args [][]byte, from, to int, err error) {
	if err != nil && *e == nil {
		*e = slices.Clone(args[:from])
	} else if err == nil && *e != nil {
		*e = append(*e, args[from:to]...)
	}
}

// announce must be called if any item has changed the value.
func (e *itemEffect) announce(c *call.WriteCall, event string) {
	if changed(c, event); *e != nil {
		c.Propagate(*e...)
	}
}
