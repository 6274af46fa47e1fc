package fsm

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/slots/hashslot"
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

// DEBUG SET-DISABLE-DENY-SCRIPTS lets scripts call commands that are not for
// scripts. It is a switch of this process, but what a script does must not
// depend on whose replica runs it. So the leader says it in every entry, as a
// line "#letscripts" in front of the commands (compare #maxmemory in evict.go),
// and only scripts on the read path, which change nothing, look at the switch.

// LetScripts turns the switch on or off. Safe for concurrent use.
func (sc *Scripting) LetScripts(on bool) { sc.m.letReads.Store(on) }

// Let returns the steps that must come first in the next entry to have the switch
// in force there: none if it is off.
func (sc *Scripting) Let() []Op {
	if !sc.m.letReads.Load() {
		return nil
	}
	return []Op{{Cmd: writeNamed("#LETSCRIPTS"), Slot: -1, Args: [][]byte{[]byte("#letscripts")}}}
}

// letScripts implements #letscripts.
func letScripts(c *frame) { c.m.letScripts = true }

// denies reports whether the command is not for scripts. Scripts never run
// scripts, whatever the switch says: Redis crashes then.
func (h *scriptHost) denies(flags command.Flags, group string) bool {
	if !flags.Has(command.NoScript) {
		return false
	}
	m := h.read.m
	let := h.write != nil && m.letScripts || h.write == nil && m.letReads.Load()
	return !let || group == "scripting"
}

// debugInScript is DEBUG in a script, as far as its answer is the same on all
// replicas. Time stands still in scripts: SLEEP has nothing to wait for.
func debugInScript(h *scriptHost, args [][]byte) {
	switch {
	case len(args) == 3 && call.IsWord(args[1], "PROTOCOL"):
		h.reply.Example(string(args[2]))
	case len(args) == 3 && call.IsWord(args[1], "SLEEP"):
		h.reply.OK()
	default:
		h.reply.Error("ERR of DEBUG only PROTOCOL and SLEEP can be called from scripts")
	}
}

// How many clients received a script's message is known only to the node that delivers it, and a
// script could store that number. So the reply is 0 on every replica.

// publish implements PUBLISH and SPUBLISH in a script.
func (h *scriptHost) publish(shard bool, channel, payload []byte) {
	h.reply.Int(0)
	outletOf(h.read.m).message(h.read.holder(), shard, channel, payload)
}

// publishShard is SPUBLISH in a script: the channel's slot must be the group's.
func publishShard(h *scriptHost, args [][]byte) {
	if h.read.m.slotted && !h.read.m.serves(int(hashslot.Of(args[1]))) {
		h.reply.Error("ERR " + errScriptNonLocal)
		return
	}
	h.publish(true, args[1], args[2])
}
