package fsm

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/internal/planted"
)

// Sessions send a command to the home of its keys. But what counts is what the group knows when it applies it: a new home begins when all groups of all regions
// have heard of it.

// Writer says who writes some keys.
type Writer uint8

// The writers.
const (
	Everybody Writer = iota
	ThisRegion
	OtherRegion // or this one, which hasn't begun yet
)

// KeyHome is the writer of the keys that match a pattern.
type KeyHome struct {
	Pattern string `json:"pattern"`
	Writer  Writer `json:"writer"`
}

// Homes is the part of a standing that is there once several regions have written.
type Homes struct {
	Patterns []KeyHome `json:"patterns,omitempty"` // the first that matches counts
	Rest     Writer    `json:"rest"`
	// Steward says that this region changes functions, which have one writer.
	Steward  bool         `json:"steward,omitempty"`
	Inherits []stamp.Life `json:"inherits,omitempty"` // see converge.Slot
}

func (h *Homes) writer(key []byte) Writer {
	for _, p := range h.Patterns {
		if glob.Match([]byte(p.Pattern), key, false) {
			return p.Writer
		}
	}
	return h.Rest
}

// errForeignKey is for a command of a script: all else is refused before anything has run.
const errForeignKey = "ERR Another region is the home of that: scripts run where the keys that they declare have theirs"

func writesStream(cmd *Command) bool { return cmd.Write != nil && cmd.Group == "stream" }

// writesFunctions doesn't ask for the command's parent: only the table of sessions knows that, which has copies.
func writesFunctions(cmd *Command) bool {
	return cmd.Group == "scripting" && writeNamed("FUNCTION "+cmd.Name) == cmd
}

// eachCommand calls visit for the commands of a step, those that ONCE carries in its place.
func (o *Op) eachCommand(visit func(*Op)) {
	for i := range o.Tx {
		o.Tx[i].eachCommand(visit)
	}
	if o.Cmd == nil {
		return
	}
	carried, is := o.Wrapped()
	if !is {
		visit(o)
	}
	for i := range carried {
		visit(&carried[i])
	}
}

// Stewarded reports whether a step changes functions.
func (o *Op) Stewarded() (is bool) {
	o.eachCommand(func(op *Op) { is = is || writesFunctions(op.Cmd) })
	return is
}

// refuses reports whether a step of a client writes what another region is the home of. Several regions write.
func (r Region) refuses(step *Op) (refused bool) {
	h := r.State().Homes
	if r.m.streaming || r.m.Transfer.bringing || planted.On(planted.CopyWrites) {
		return false
	}
	step.eachCommand(func(op *Op) {
		switch cmd := op.Cmd; {
		case cmd.Write == nil, op.Internal():
		case cmd.Name == "SWAPDB":
			refused = true
		case writesFunctions(cmd):
			refused = refused || !h.Steward
		case len(h.Patterns) > 0 || h.Rest == OtherRegion:
			op.commandUses(seesValue, func(db int, key []byte, use Use) {
				if use.Writes && db != keyspace.Aside {
					refused = refused || h.writer(key) == OtherRegion
				}
			})
		}
	})
	return refused
}

// WithScripts has steps bring the scripts along that they name and this group has: another region may not.
func (r Region) WithScripts(ops []Op) {
	for i := range ops {
		op := &ops[i]
		r.WithScripts(op.Tx)
		if op.Cmd == nil || op.Cmd.Name != "EVALSHA" && op.Cmd.Name != "EVALSHA_RO" {
			continue
		}
		if script := r.m.Scripting.scripts.find(op.Args[1]); script != nil {
			name := strings.Replace(op.Cmd.Name, "SHA", "", 1)
			op.Cmd, op.Sent, op.Args = CommandOf(name), nil, slices.Concat([][]byte{[]byte(name), []byte(script.Body)}, op.Args[2:])
		}
	}
}
