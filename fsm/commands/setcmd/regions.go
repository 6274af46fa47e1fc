package setcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file describes set writes to other regions. In an active-active database, a write leaves a
// mutation record that names the members it added or removed (converge.Put), so that regions merge
// each member separately. Secondary regions receive changes slot by slot, so an SMOVE between two
// slots is split into one command for each key.

// sremMutations records the members that SREM names.
func sremMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Put(keyspace.KindSet, args[2:]...))
}

// smoveMutations records the moved member in both sets.
func smoveMutations(e call.Effect, args [][]byte) {
	e.RecordWritten(converge.Put(keyspace.KindSet, args[3]))
}

// splitSmove replicates SMOVE as SREM and SADD.
func splitSmove(e call.Effect, args [][]byte) {
	e.Send([]byte("SREM"), args[1], args[3])
	e.Send([]byte("SADD"), args[2], args[3])
}
