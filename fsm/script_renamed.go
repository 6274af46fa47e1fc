package fsm

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/command"
)

// Scripts call commands by the names that clients do: rename-command, which is a matter of a
// node's configuration. What a script does must not depend on whose replica runs it, so the
// leader says the names in every entry that runs scripts, as lines
//
//	#renamed <name> [<own name>]        without the second: no command has the name
//
// in front of the commands, and only scripts on the read path, which change nothing, look at
// this node's own.

// Renamed returns the steps that must come first in an entry with scripts to have this node's
// names of commands in force there: none if it renames none.
func (sc *Scripting) Renamed() []Op { return sc.m.renameSteps }

// RunsScript reports whether a step of the unit runs a script that may write.
func (u *Unit) RunsScript() bool {
	for i := range u.Ops {
		if u.Ops[i].runsScript() {
			return true
		}
	}
	return false
}

func (o *Op) runsScript() bool {
	for i := range o.Tx {
		if o.Tx[i].runsScript() {
			return true
		}
	}
	return o.Cmd != nil && (o.Cmd.RunsScript() || o.Cmd.Name == "ONCE" && carriesScript(o.Args))
}

func renamedSteps(names command.Names) []Op {
	var ops []Op
	for _, called := range slices.Sorted(maps.Keys(names)) {
		args := [][]byte{[]byte("#renamed"), []byte(escapeAs(called))}
		if own := names[called]; own != "" {
			args = append(args, []byte(own))
		}
		ops = append(ops, Op{Cmd: writeNamed("#RENAMED"), Slot: -1, Args: args})
	}
	return ops
}

// renamed implements #renamed.
func renamed(c *frame) {
	called, err := unescapeAs(string(c.Args[1]))
	if err != nil {
		return // no name that a command could be called by
	}
	own := ""
	if len(c.Args) > 2 {
		own = string(c.Args[2])
	}
	if c.m.entryNames == nil {
		c.m.entryNames = command.Names{}
	}
	c.m.entryNames[called] = own
}

// original puts the command's own name in the place of the one that the script calls it by.
// False: it can't be called by that.
func (h *scriptHost) original(args [][]byte) bool {
	names := h.read.m.names
	if h.write != nil {
		names = h.read.m.entryNames
	}
	own, renamed := names.Original(args[0])
	if renamed {
		args[0] = []byte(own)
	}
	return !renamed || own != ""
}
