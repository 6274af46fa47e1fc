package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
)

// The settings quorate-script-steps and quorate-script-memory limit a script. Every replica must
// stop a script at the same point, so the primary starts each entry that runs scripts with its own
// limits:
//
//	#budget <steps> <bytes>
//
// Entries without this line, such as those of early releases, use the interpreter's defaults.
// Scripts on the read path, which run on one replica without a log entry, use this node's settings.

// Budget returns the operations that log this node's limits, with the memory capped at most bytes.
// They must come first in an entry with scripts.
func (sc *Scripting) Budget(most int64) []Op {
	l := sc.m.memory.Load()
	if l.ScriptSteps == 0 && l.ScriptBytes == 0 {
		return nil
	}
	return []Op{{Cmd: writeNamed("#BUDGET"), Slot: -1, Args: [][]byte{[]byte("#budget"),
		strconv.AppendInt(nil, l.ScriptSteps, 10), strconv.AppendInt(nil, min(l.ScriptBytes, most), 10)}}}
}

// scriptBudget holds the limits of a script. Zero selects the interpreter's default.
type scriptBudget struct{ steps, bytes int64 }

// budget implements #budget steps bytes.
func budget(c *frame) {
	steps, err1 := strconv.ParseInt(string(c.Args[1]), 10, 64)
	bytes, err2 := strconv.ParseInt(string(c.Args[2]), 10, 64)
	if err1 == nil && err2 == nil && steps >= 0 && bytes >= 0 {
		c.m.budget = scriptBudget{steps, bytes}
	}
}

// give sets the feature level and the limits for a run of a script.
func (h *scriptHost) give(call *script.Call) {
	if call.Level, call.Logged = h.rules(), h.logged(); call.Logged {
		call.Steps, call.Bytes = h.read.m.budget.steps, h.read.m.budget.bytes
		return
	}
	l := h.read.m.memory.Load()
	if s := h.read.m.scratch; s != nil {
		l = s.limits.Load()
	}
	call.Steps, call.Bytes = l.ScriptSteps, l.ScriptBytes
}

// smallScript is how much each of any number of concurrent scripts on the read path may allocate.
// smallestScript replaces it under a memory limit. See inTurn for larger allocations.
const smallScript, smallestScript = 256 << 20, 32 << 20

// inTurn lets only one script on the read path at a time exceed smallScript, and only if the
// process has the memory. Many concurrent scripts could otherwise exhaust it, each within its own
// limit. The interpreter calls call.More once the script has allocated call.First bytes. More waits
// for the script's turn, and ends the script by returning false. A script that SCRIPT KILL cannot
// find (s.Entered is false) gets no turn. The caller must call end after the script.
func (sc *Scripting) inTurn(call *script.Call, s *local.Script) (end func()) {
	mine := false
	call.First = smallScript
	if sc.m.memoryIsLimited() {
		call.First = smallestScript
	}
	if sc.m.scriptRoom != nil {
		call.First = min(call.First, sc.m.scriptRoom())
	}
	call.More = func() bool {
		if r := sc.m.receipt; r != nil { // The script may have got its turn at the primary.
			r.lost.Store(true)
		}
		mine = s.Entered && sc.m.running.Large.Take(s)
		return mine && (sc.m.room == nil || sc.m.room(2*call.Bytes))
	}
	return func() {
		if mine {
			sc.m.running.Large.Give()
		}
	}
}
