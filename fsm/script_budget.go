package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
)

// What a script may use up is a matter of the configuration: quorate-script-steps and quorate-script-memory. Where a
// script fails for want of it must not depend on whose replica runs it, so the leader says it in every entry that runs scripts, as a line
//
//	#budget <steps> <bytes>
//
// in front of the commands. Entries without it are of early releases, whose scripts have the interpreter's own bounds. Scripts on
// the read path go by this node's configuration.

// Budget returns the steps that must come first in an entry with scripts to have them use up as much as this node's
// configuration says, and allocate no more than most bytes.
func (sc *Scripting) Budget(most int64) []Op {
	l := sc.m.memory.Load()
	if l.ScriptSteps == 0 && l.ScriptBytes == 0 {
		return nil
	}
	return []Op{{Cmd: writeNamed("#BUDGET"), Slot: -1, Args: [][]byte{[]byte("#budget"),
		strconv.AppendInt(nil, l.ScriptSteps, 10), strconv.AppendInt(nil, min(l.ScriptBytes, most), 10)}}}
}

// scriptBudget is what a script may use up; 0: the interpreter's own bounds.
type scriptBudget struct{ steps, bytes int64 }

// budget implements #budget steps bytes.
func budget(c *frame) {
	steps, err1 := strconv.ParseInt(string(c.Args[1]), 10, 64)
	bytes, err2 := strconv.ParseInt(string(c.Args[2]), 10, 64)
	if err1 == nil && err2 == nil && steps >= 0 && bytes >= 0 {
		c.m.budget = scriptBudget{steps, bytes}
	}
}

// give lets a run use up what it may, by the rules of what runs it.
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

// smallScript is how much memory each script on the read path may allocate, however many there are, and smallest where memory is
// limited: beyond it there has to be room.
const smallScript, smallestScript = 256 << 20, 32 << 20

// inTurn has a script on the read path allocate more than others when it is its turn. end must be called after it.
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
		mine = s.Entered && sc.m.running.Large.Take(s)
		return mine && (sc.m.room == nil || sc.m.room(2*call.Bytes))
	}
	return func() {
		if mine {
			sc.m.running.Large.Give()
		}
	}
}
