package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// This file copies cached Lua scripts to the target of a slot migration, so that EVALSHA keeps
// working when shards are added or removed.
//
// EVAL caches a script only in the shard that runs it, and EVALSHA fetches it from there. A shard
// that gives away its last slots may be removed, so it sends its script cache along with them. A
// new shard gets it too, because a transaction that is rerouted there cannot fetch a script.

// movedScriptKind marks a record in a migration's data that holds a script's source, not a key.
const movedScriptKind byte = 9

var cacheCommand = &Command{Write: onWrite(cacheMovedScript), Binary: true, Level: rules.ScriptsMove, Spec: command.Spec{Name: "#CACHE", Arity: 2}}

// cacheOp returns the internal operation that adds a script to the cache. The target of a migration
// runs it for each script that it receives. A primary also commits it for a new script that has run
// as a read, and therefore outside the log (Unit.Loads).
func cacheOp(source []byte) Op {
	return Op{Cmd: writeNamed("#CACHE"), Slot: -1, Args: [][]byte{[]byte("#cache"), source}}
}

// cachesScript reports whether cmd may store a script or library.
func cachesScript(cmd *Command) bool {
	return cmd.Name == "#CACHE" || cmd.Write != nil && cmd.ACL&command.Scripting != 0
}

// cacheMovedScript implements #cache source. Unlike SCRIPT LOAD it never fails, because a full
// script cache must not stop a migration or a read. Reply: whether the script is cached.
func cacheMovedScript(c *frame) {
	if c.m.Scripting.scripts.byBody[string(c.Args[1])] != nil {
		c.Bool(true)
		return
	}
	s, _ := script.New(string(c.Args[1]))
	c.Bool(s != nil && c.m.Scripting.remember(s))
}

// TakesLastSlots reports whether the shard will have no slots left after this migration step. Once
// the step has sealed its slots (stopped serving them, to hand them over), the shard no longer owns
// them.
func (o *Outgoing) TakesLastSlots() bool {
	return o.m.owned != nil && (*o.m.owned == o.slots || *o.m.owned == SlotSet{})
}

// NextScripts is like Next, for the cached scripts that have not been sent yet. It reports no keys.
func (o *Outgoing) NextScripts(dst []byte, bytes int) (_ []byte, keys int, more bool, err error) {
	order := o.m.Scripting.scripts.order
	if n := o.scriptsSent; n > len(order) || n > 0 && order[n-1] != o.lastScript {
		o.scriptsSent = 0 // SCRIPT FLUSH has replaced the cache
	}
	for o.scriptsSent < len(order) {
		o.lastScript = order[o.scriptsSent]
		o.scriptsSent++
		if dst = appendField(append(dst, movedScriptKind), []byte(o.lastScript.Body)); len(dst) >= bytes {
			break
		}
	}
	return dst, 0, o.scriptsSent < len(order), nil
}
