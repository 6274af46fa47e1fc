package stringcmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file describes string writes to other regions. In an active-active database, a write leaves
// a mutation record that says how to merge it: the latest SET wins, but concurrent increments add
// up. Secondary regions receive changes slot by slot, so an MSET with keys in several slots is
// split into one command for each key.

// setMutations records SET. With KEEPTTL it changes only the value, not the whole key.
func setMutations(e call.Effect, args [][]byte) {
	if slices.ContainsFunc(args[3:], func(a []byte) bool { return call.IsWord(a, "KEEPTTL") }) {
		e.Record(args[1], converge.Put(keyspace.KindString, nil))
	} else {
		e.RecordWritten(converge.Replace())
	}
}

// splitMset replicates MSET and MSETNX as one SET for each key.
func splitMset(e call.Effect, args [][]byte) {
	for i := 1; i+1 < len(args); i += 2 {
		e.Send(wordSet, args[i], args[i+1])
	}
}

// recordIncrement records that a counter is about to change. e is nil if the key is missing.
func recordIncrement(c *call.WriteCall, e *keyspace.Entry) {
	var before []byte
	if e != nil {
		before = e.Str(nil)
	}
	c.Record(c.Args[1], converge.Count(keyspace.KindString, nil, before, e != nil))
}
