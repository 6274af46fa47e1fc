// Package sketchcmd implements the commands of the probabilistic types: BF, CF, CMS, TOPK and
// TDIGEST.
//
// Package sketch implements the data structures. This package parses arguments, enforces the
// limits on memory and work, and stores all five types in one format.
//
// Every write is deterministic and serves as its own effect. The defaults are constants, so they
// need not be logged. The format has RDB IDs of its own. redis.go converts values for other
// servers, and hash.go decides which hash a new value gets.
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
