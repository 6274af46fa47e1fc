package node

import "sync"

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// discardingForTest returns the set of shards whose replica is about to discard its data.
func discardingForTest(rp *Repair) *sync.Map {
	return &rp.givingUp
}

// refusalsForTest returns the entries at which replicas have stopped, by shard.
func refusalsForTest(rp *Repair) *sync.Map {
	return &rp.refusals
}

// Private methods that the tests call on a running node.
var (
	rebuildReplicaForTest = (*Repair).renewReplica
	pollVotersForTest     = (*Repair).askAbout
)

// refusalForTest is the type of the values in RefusalsForTest.
type refusalForTest = refusal

// noOpinionForTest is the result of a poll without a majority.
const noOpinionForTest = unknown
