package node

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	awaitSlotForTest = (*Slots).awaitSlot
	serveTakeForTest = (*Moves).serveTake
)

// Private constants that the tests use.
const (
	purgeAtOnceForTest = purgeAtOnce
	noMoveForTest      = noMove
)

// Private values that the tests use.
var (
	proposeAllForTest = proposeAll
)

// Private types that the tests use.
type (
	takeRequestForTest = takeRequest
)
