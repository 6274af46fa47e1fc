package fsm

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// Scripts use TIME as a source of unique values, for example as the members of a sliding window.
// One log entry can hold thousands of scripts, so the entry's time is not enough. Each shard keeps
// a script time in microseconds as part of its replicated state:
//
//	#clock <microseconds>    raises the script time to at least this value
//
// The primary writes that line into every entry with scripts, and the last batch of a slot
// migration carries the source shard's value. A logged script that calls TIME gets the next
// microsecond. Expiry never looks at the script time.
//
// The alternative was microseconds in the entry's header. That changes the form of every entry, and
// would still need the counter for the scripts within one entry.

var clockCommand = &Command{Write: onWrite(raiseScriptTime), Level: rules.ScriptMicros, Forwardable: true, Spec: command.Spec{Name: "#CLOCK", Arity: 2}}

// ScriptTime returns the operation after which logged scripts see a later time than micros.
func ScriptTime(micros int64) Op {
	return Op{Cmd: clockCommand, Slot: -1, Args: [][]byte{[]byte("#clock"), strconv.AppendInt(nil, micros, 10)}}
}

// raiseScriptTime implements #clock. Reply: the script time.
func raiseScriptTime(c *frame) {
	if micros, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil && micros < math.MaxInt64/2 {
		c.m.Scripting.lastMicros = max(c.m.Scripting.lastMicros, micros)
	}
	c.Int(c.m.Scripting.lastMicros)
}

// time returns what TIME replies in this run of a script, in Unix microseconds.
func (h *scriptHost) time() int64 {
	if h.micros != 0 {
		return h.micros
	}
	sc, now := &h.read.m.Scripting, h.read.Time*1000
	advances := h.write != nil && !h.sawAccess
	switch {
	case !h.rules().Has(rules.ScriptMicros):
		h.micros = now
	case sc.m.tx.micros != 0:
		if h.micros = sc.m.tx.micros; advances {
			sc.m.tx.micros, sc.lastMicros = h.micros+1, max(sc.lastMicros, h.micros)
		}
	case advances:
		sc.lastMicros = max(sc.lastMicros+1, now)
		h.micros = sc.lastMicros
	default:
		h.micros = max(sc.lastMicros, now)
		if sc.m.wallMicros != nil && !h.read.recorded { // One replica runs the script, and nothing of it is stored.
			h.micros = max(h.micros, sc.m.wallMicros())
		}
	}
	return h.micros
}
