package hashcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file serves active-active databases, in which several regions write the same hash. Each
// write leaves a mutation record that names the fields it changed, so that concurrent writes to
// different fields are all kept. converge.Put stands for both written and removed fields. The
// functions implement call.Command.Mutations, and run after the command.

// everyOther returns the first of each pair.
func everyOther(pairs [][]byte) (first [][]byte) {
	for i := 0; i < len(pairs); i += 2 {
		first = append(first, pairs[i])
	}
	return first
}

// hsetMutations records the fields that HSET, HMSET or HSETNX has set.
func hsetMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Put(keyspace.KindHash, everyOther(args[2:])...))
}

// hdelMutations records the fields that HDEL names.
func hdelMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Put(keyspace.KindHash, args[2:]...))
}

// hpersistMutations records the fields whose expiry HPERSIST has removed.
func hpersistMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.TimeOf(args[4:]...))
}

// hpexpireatMutations records the fields whose expiry was set. All commands that do so are
// propagated as HPEXPIREAT without options.
func hpexpireatMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.TimeOf(args[5:]...))
}
