package migration

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	AwaitSlotForTest = (*Slots).awaitSlot
	ServeTakeForTest = (*Moves).serveTake
)

// Private constants that the tests use.
const (
	PurgeAtOnceForTest = purgeAtOnce
	NoMoveForTest      = noMove
)

// Private values that the tests use.
var (
	ProposeAllForTest = proposeAll
)

// Private types that the tests use.
type (
	TakeRequestForTest = takeRequest
)
