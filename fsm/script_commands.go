package fsm

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file controls which commands scripts can call, and implements DEBUG and PUBLISH for them.
//
// Two settings of a node affect scripts. The directive rename-command applies to them as it does to
// clients, and DEBUG SET-DISABLE-DENY-SCRIPTS lets them call commands that are flagged noscript. A
// script must behave identically on all replicas, so the primary puts its settings into the entry,
// before the commands (compare #maxmemory in evict.go):
//
//	#renamed <name> [<original>]    without <original>, no command has that name
//	#letscripts
//
// Only scripts on the read path, which change nothing, use the local node's settings.

// Renamed returns the operations that apply this node's renamed commands, if any, to an entry with
// scripts. They must come first in the entry.
func (sc *Scripting) Renamed() []Op { return sc.m.renameSteps }

// RunsScript reports whether the batch runs a script that may write.
func (u *Unit) RunsScript() bool { return anyCommand(u.Ops, isWritingScript) }

func (o *Op) runsScript() bool { return o.has(isWritingScript) }

func isWritingScript(c *Command, _ [][]byte) bool { return c.RunsScript() }

func isReadOnlyScript(c *Command, _ [][]byte) bool {
	return c.ACL&command.Scripting != 0 && c.Read != nil && len(c.Keys) > 0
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
		return // No command can have this name.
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

// original replaces args[0] with the command's original name. It returns false if renaming has
// disabled the name that the script used.
func (h *scriptHost) original(args [][]byte) bool {
	names := h.read.m.names
	if h.logged() {
		names = h.read.m.entryNames
	}
	own, renamed := names.Original(args[0])
	if renamed {
		args[0] = []byte(own)
	}
	return !renamed || own != ""
}

// LetScripts sets whether scripts may call commands that are flagged noscript. It is safe for
// concurrent use.
func (sc *Scripting) LetScripts(on bool) { sc.m.letReads.Store(on) }

// Let returns the operations that apply LetScripts to the next entry, or nil if it is off. They
// must come first in the entry.
func (sc *Scripting) Let() []Op {
	if !sc.m.letReads.Load() {
		return nil
	}
	return []Op{{Cmd: writeNamed("#LETSCRIPTS"), Slot: -1, Args: [][]byte{[]byte("#letscripts")}}}
}

// letScripts implements #letscripts.
func letScripts(c *frame) { c.m.letScripts = true }

// denies reports whether scripts may not call a command with these flags. Even with LetScripts, a
// script cannot run another script, which would crash Redis.
func (h *scriptHost) denies(flags command.Flags, group string) bool {
	if !flags.Has(command.NoScript) {
		return false
	}
	m := h.read.m
	let := h.logged() && m.letScripts || !h.logged() && m.letReads.Load()
	return !let || group == "scripting"
}

// debugInScript implements the DEBUG subcommands whose reply is the same on all replicas. SLEEP
// returns at once, because time does not advance in a script.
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

// publish implements PUBLISH and SPUBLISH in a script. The reply is always 0, because only the
// delivering node knows the number of receivers, and the script could store that number.
func (h *scriptHost) publish(shard bool, channel, payload []byte) {
	if a := h.read.attempt; a != nil && a.logsMessages {
		a.wrote = true
	}
	h.reply.Int(0)
	outletOf(h.read.m).message(h.read.holder(), shard, channel, payload)
}

// publishShard implements SPUBLISH in a script. In cluster mode, the shard must serve the channel's
// slot.
func publishShard(h *scriptHost, args [][]byte) {
	if h.read.m.slotted && !h.read.m.serves(int(hashslot.Of(args[1]))) {
		h.reply.Error("ERR " + errScriptNonLocal)
		return
	}
	h.publish(true, args[1], args[2])
}
