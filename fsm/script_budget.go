package fsm

import (
	"cmp"
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// The settings quorate-script-steps and quorate-script-memory limit a script, and the free memory
// limits what it holds at one time. Every replica must stop a script at the same point, so the
// primary starts each entry that runs scripts with its own limits:
//
//	#budget <steps> <allocated bytes>
//	#live <held bytes>
//
// Below rules.LiveScriptMemory, the second number takes the place of the third if that is lower.
// Entries without these lines, such as those of early releases, use the interpreter's defaults.
// Scripts on the read path, which run on one replica without a log entry, use this node's limits.

var liveCommand = &Command{Write: onWrite(setLive), Level: rules.LiveScriptMemory, Spec: command.Spec{Name: "#LIVE", Arity: 2}}

// Budget returns the operations that log this node's limits, for scripts that may hold most bytes.
// They must come first in an entry with scripts.
func (sc *Scripting) Budget(most int64) []Op {
	l := sc.m.memory.Load()
	if l.ScriptSteps == 0 && l.ScriptBytes == 0 {
		return nil
	}
	budget := func(bytes int64) Op {
		return Op{Cmd: writeNamed("#BUDGET"), Slot: -1, Args: [][]byte{[]byte("#budget"),
			strconv.AppendInt(nil, l.ScriptSteps, 10), strconv.AppendInt(nil, bytes, 10)}}
	}
	if most >= l.ScriptBytes || !sc.m.level.Has(rules.LiveScriptMemory) {
		return []Op{budget(min(l.ScriptBytes, most))}
	}
	return []Op{budget(l.ScriptBytes), {Cmd: liveCommand, Slot: -1, Args: [][]byte{[]byte("#live"), strconv.AppendInt(nil, most, 10)}}}
}

// scriptBudget holds the limits of a script. Zero selects the interpreter's default.
type scriptBudget struct{ steps, bytes, live int64 }

// budget implements #budget steps bytes.
func budget(c *frame) {
	steps, err1 := strconv.ParseInt(string(c.Args[1]), 10, 64)
	bytes, err2 := strconv.ParseInt(string(c.Args[2]), 10, 64)
	if err1 == nil && err2 == nil && steps >= 0 && bytes >= 0 {
		c.m.budget = scriptBudget{steps: steps, bytes: bytes}
	}
}

// setLive implements #live bytes.
func setLive(c *frame) {
	if bytes, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil && bytes >= 0 {
		c.m.budget.live = bytes
	}
}

// give sets the feature level and the limits for a run of a script.
func (h *scriptHost) give(call *script.Call) {
	m := h.read.m
	call.Meter = h
	if call.Level, call.Logged = h.rules(), h.logged(); call.Logged {
		call.Steps, call.Bytes, call.Live = m.budget.steps, m.budget.bytes, m.budget.live
		return
	}
	l := m.memory.Load()
	if m.scratch != nil {
		l = m.scratch.limits.Load()
	}
	if call.Steps, call.Bytes = l.ScriptSteps, l.ScriptBytes; m.scriptRoom != nil {
		call.Live = m.scriptRoom()
	}
}

// smallScript returns how much each of many concurrent scripts on the read path may allocate, if
// one script may hold room bytes. See inTurn for larger allocations.
func smallScript(room int64) int64 { return min(max(room/16, 32<<20), 256<<20) }

// inTurn lets only one script on the read path at a time exceed smallScript, and only if the
// process has the memory. Many concurrent scripts could otherwise exhaust it, each within its own
// limit. The interpreter calls call.More once the script holds call.First bytes. More waits
// for the script's turn, and ends the script by returning false. A script that SCRIPT KILL cannot
// find (s.Entered is false) gets no turn. The caller must call end after the script.
func (sc *Scripting) inTurn(call *script.Call, s *local.Script) (end func()) {
	mine, room := false, cmp.Or(call.Live, math.MaxInt64)
	call.First = min(smallScript(room), room)
	call.More = func() bool {
		if r := sc.m.receipt; r != nil { // The script may have got its turn at the primary.
			r.lost.Store(true)
		}
		mine = s.Entered && sc.m.running.Large.Take(s)
		return mine && sc.m.hasSpare(2*min(call.Bytes, room))
	}
	return func() {
		if mine {
			sc.m.running.Large.Give()
		}
	}
}

// hasSpare reports whether that many bytes are free. Unlike Options.Room, it does not assume that
// the caller allocates them at once.
func (m *Machine) hasSpare(bytes int64) bool {
	if spare := m.snapshots.spare; spare != nil {
		return spare(bytes) >= 0
	}
	return m.room == nil || m.room(bytes)
}
