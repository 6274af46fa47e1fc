package placement

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	TransferForTest       = (*Leadership).transfer
	AdvanceRemovalForTest = (*Placement).advanceRemoval
)

// Private values that the tests use.
var (
	ErrOutdatedForTest    = errOutdated
	ErrUnconfirmedForTest = errUnconfirmed
	PlainVotersForTest    = plainVoters
	OddVotersForTest      = oddVoters
)

// LimitsNodeForTest reports whether the per-node meaning of maxmemory has been applied.
func LimitsNodeForTest(mem *Memory) bool {
	return mem.gauge.Shared.Load()
}
