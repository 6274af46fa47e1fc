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

// time returns what TIME replies in this run of a script, in Unix microseconds. All calls within
// one run get the same value.
func (h *scriptHost) time() int64 {
	if h.micros != 0 {
		return h.micros
	}
	sc, now := &h.read.m.Scripting, h.read.Time*1000
	// The script time is replicated, so only a logged script that may write advances it. It must
	// not do so after OBJECT IDLETIME or FREQ (sawAccess): their replies differ between replicas,
	// so some replicas might never reach this call.
	advances := h.write != nil && !h.sawAccess
	switch {
	case !h.rules().Has(rules.ScriptMicros):
		h.micros = now
	case sc.m.tx.micros != 0:
		// The transaction has fixed its time with #pin, so that a script which derives key names
		// from TIME needs the same keys when it is retried (script_pin.go).
		if h.micros = sc.m.tx.micros; advances {
			sc.m.tx.micros, sc.lastMicros = h.micros+1, max(sc.lastMicros, h.micros)
		}
	case advances:
		sc.lastMicros = max(sc.lastMicros+1, now)
		h.micros = sc.lastMicros
	default:
		h.micros = max(sc.lastMicros, now)
		// The local clock is safe, because nothing that depends on it is replicated. The exception
		// is a reply that the command ONCE stores (recorded), which must be equal on all replicas.
		if sc.m.wallMicros != nil && !h.read.recorded {
			h.micros = max(h.micros, sc.m.wallMicros())
		}
	}
	return h.micros
}
