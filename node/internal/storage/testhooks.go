package storage

import (
	"sync"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// DiscardingForTest returns the set of shards whose replica is about to discard its data.
func DiscardingForTest(rp *Repair) *sync.Map {
	return &rp.discarding
}

// RefusalsForTest returns the entries at which replicas have stopped, by shard.
func RefusalsForTest(rp *Repair) *sync.Map {
	return &rp.refusals
}

// Private methods that the tests call on a running node.
var (
	RebuildReplicaForTest = (*Repair).rebuildReplica
	PollVotersForTest     = (*Repair).pollVoters
)

// RefusalForTest is the type of the values in RefusalsForTest.
type RefusalForTest = refusal

// NoOpinionForTest is the result of a poll without a majority.
const NoOpinionForTest = unknown
