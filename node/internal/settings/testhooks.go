package settings

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// RefusedForTest returns the directives that the node could not apply, with the reasons.
func RefusedForTest(st *Settings) map[string]string {
	return st.settings.Load().answer().Refused
}

// Private constants that the tests use.
const (
	SettingsTimeoutForTest = settingsTimeout
	UsersTimeoutForTest    = usersTimeout
)
