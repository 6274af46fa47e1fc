package node

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// refusedForTest returns the directives that the node could not apply, with the reasons.
func refusedForTest(st *Settings) map[string]string {
	return st.settings.Load().answer().Refused
}

// Private constants that the tests use.
const (
	settingsTimeoutForTest = settingsPatience
	usersTimeoutForTest    = usersPatience
)
