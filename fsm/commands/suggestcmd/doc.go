// Package suggestcmd implements suggestion dictionaries for autocompletion: FT.SUGADD and its family.
// A dictionary is the value of a key, and is unrelated to search indexes.
//
// It is an immutable AVL tree, sorted without regard to case. Each node knows the highest scores
// below it by length, so a lookup skips most of the strings that have a prefix. A trie would store
// common prefixes once, but its depth and width depend on the strings that clients choose.
//
// The shape of the tree differs between replicas. No result depends on it.
package suggestcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family lists the suggestion commands and their value type.
var Family = call.Family{Commands: commands(), Types: []*keyspace.ObjectType{objectType}}
