// Package sketchcmd implements the BF, CF, CMS, TOPK and TDIGEST commands.
//
// Package sketch implements the data structures. This package parses arguments, enforces the
// limits on memory and work, and stores all five types in one format.
//
// Every write is deterministic and serves as its own effect. The defaults are constants, so they
// need not be logged. The types have Redis's names but RDB IDs of their own, because their hash
// functions and layouts differ from Redis's.
package sketchcmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Family lists the commands and types.
var Family = call.Family{
	Commands: slices.Concat(bloomCommands(), cuckooCommands(), countMinCommands(), topKCommands(), tdigestCommands()),
	Types:    []*keyspace.ObjectType{bloom.typ, cuckoo.typ, countMin.typ, topK.typ, tdigest.typ},
}
