package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// A process that has no memory left refuses what may need some, by the flag of the command (DenyMemory). Most of it only replaces what is
// there: the state of a device that reports each second, a counter. So a command can say by Command.InPlace that it surely leaves no more
// behind than it found, and runs. What is gone for a moment, as the old value beside the new one, has room in the reserve: see package headroom.
//
// maxmemory goes by the flag alone, as in Redis.

// noMemory is the limit that DenyMemory names: more than that is always used.
const noMemory = 1

// inPlace reports whether a step may run although the process has no memory left.
func (m *Machine) inPlace(op *Op) bool {
	if m.deny != noMemory || op.Cmd.InPlace == nil || !m.runs.Has(rules.ReplacesWhenFull) || !op.Cmd.ArityOK(len(op.Args)) {
		return false
	}
	return op.Cmd.InPlace(&m.probe(op.DB, op.Args, m.now).ReadCall)
}

// standIn returns the value with which a key goes to a transaction that needs none: a string that says how many bytes it has.
func standIn(v *keyspace.Value) []byte {
	n := v.MemUsage()
	if v.Kind() == keyspace.KindString {
		n = v.StrLen()
	}
	s := keyspace.NewString(strconv.AppendInt(nil, int64(n), 10))
	return rdb.AppendWholeDump(nil, &s)
}
