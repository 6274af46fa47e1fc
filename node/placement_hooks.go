package node

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	transferForTest       = (*Leadership).transfer
	advanceRemovalForTest = (*Placement).partWith
	usedMemoryForTest     = (*Memory).holds
)

// Private values that the tests use.
var (
	errOutdatedForTest    = errOutdated
	errUnconfirmedForTest = errNotHeard
	plainVotersForTest    = plainVoters
	oddVotersForTest      = oddVoters
)

// limitsNodeForTest reports whether the per-node meaning of maxmemory has been applied.
func limitsNodeForTest(mem *Memory) bool {
	return mem.perNode.Load()
}
