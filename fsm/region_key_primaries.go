package fsm

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/glob"
)

// In an active-active database, keys that match a pattern can have a primary region ("home"), which
// alone writes them. Sessions route commands to that region, but the check in this file is
// authoritative, because it runs when the command is applied. A new primary region starts to write
// only once all shards of all regions know of the change.

// Writer identifies the regions that may write a key.
type Writer uint8

// These are the values of Writer.
const (
	Everybody Writer = iota
	ThisRegion
	OtherRegion // Also used while this region is waiting to take over.
)

// KeyHome is the writer of the keys that match a pattern.
type KeyHome struct {
	Pattern string `json:"pattern"`
	Writer  Writer `json:"writer"`
}

// Homes assigns keys to their primary regions. Every shard has it in its region state (Standing)
// once the database has been active-active.
type Homes struct {
	Patterns []KeyHome `json:"patterns,omitempty"` // The first match applies.
	Rest     Writer    `json:"rest"`
	// Steward means that this is the one region that may change function libraries.
	Steward bool `json:"steward,omitempty"`
	// Inherits lists the incarnations of restored or removed regions whose CRDT metadata this
	// region cleans up; see converge.Slot.
	Inherits []stamp.Life `json:"inherits,omitempty"`
}

func (h *Homes) writer(key []byte) Writer {
	for _, p := range h.Patterns {
		if glob.Match([]byte(p.Pattern), key, false) {
			return p.Writer
		}
	}
	return h.Rest
}

// errForeignKey is the error for a script's write to another region's key. Other operations are
// refused before they start.
const errForeignKey = "ERR Another region is the home of that: scripts run where the keys that they declare have theirs"

func writesStream(cmd *Command) bool { return cmd.Write != nil && cmd.Group == "stream" }

// writesFunctions reports whether cmd is a write subcommand of FUNCTION. It cannot use the
// command's parent, which is set only in the sessions' copy of the table.
func writesFunctions(cmd *Command) bool {
	return cmd.Group == "scripting" && writeNamed("FUNCTION "+cmd.Name) == cmd
}

// eachCommand calls visit for each command of an operation. It unwraps ONCE and FENCE.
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

// Stewarded reports whether an operation changes function libraries; see Homes.Steward.
func (o *Op) Stewarded() (is bool) {
	o.eachCommand(func(op *Op) { is = is || writesFunctions(op.Cmd) })
	return is
}

// refuses reports whether a client's operation uses SWAPDB, or changes keys or functions that
// another region must write. The database must be active-active. It never refuses writes that
// arrive by replication (streaming) or slot migration (bringing), which are already committed
// elsewhere.
func (r Region) refuses(step *Op) (refused bool) {
	h := r.State().Homes
	if r.m.streaming || r.m.Transfer.bringing {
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

// WithScripts prepares operations for forwarding to their keys' primary region. It replaces EVALSHA
// and EVALSHA_RO with EVAL and EVAL_RO if this shard has cached the script, because that region may
// not have it.
//
// It leaves ONCE unchanged. A retry must have the same words to match the stored reply, whichever
// region receives it and whatever that region has cached.
func (r Region) WithScripts(ops []Op) {
	for i := range ops {
		op := &ops[i]
		r.WithScripts(op.Tx)
		if op.Cmd != nil && op.Cmd.Name == "FENCE" {
			op.Sent, op.Args = nil, slices.Clone(op.Args)
			fenced, _ := op.Wrapped()
			for j := range fenced {
				words := fenced[j].Args // These are part of op.Args.
				r.WithScripts(fenced[j : j+1])
				copy(words, fenced[j].Args)
			}
		}
		if op.Cmd == nil || op.Cmd.Name != "EVALSHA" && op.Cmd.Name != "EVALSHA_RO" {
			continue
		}
		if script := r.m.Scripting.scripts.find(op.Args[1]); script != nil {
			name := strings.Replace(op.Cmd.Name, "SHA", "", 1)
			op.Cmd, op.Sent, op.Args = CommandOf(name), nil, slices.Concat([][]byte{[]byte(name), []byte(script.Body)}, op.Args[2:])
		}
	}
}
