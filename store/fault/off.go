//go:build !hooks

package fault

// Point is a place where the process can be ended.
func Point(string) {}

// Error returns what an operation fails with, nil in an ordinary build.
func Error(string) error { return nil }

// SegmentBytes returns the size of the log's segments, given the ordinary one.
func SegmentBytes(n int64) int64 { return n }

// ScriptBudget returns the bytes that a script may hold, given the ordinary number.
func ScriptBudget(n int64) int64 { return n }

// Clock returns the groups' wall clock in Unix ms, given the system's.
func Clock(ms int64) int64 { return ms }

// Panic is a place where a request can be made to panic.
func Panic(string, []byte) {}
