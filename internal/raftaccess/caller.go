package raftaccess

import "runtime"

// ReadsForApply reports whether the calling GetLog reads an entry for the state machine, or for
// the library's search for configurations at its start, and not for another replica.
func ReadsForApply() bool {
	const skipped = 3 // runtime.Callers, this function and GetLog.
	var pc [1]uintptr
	caller, _ := runtime.CallersFrames(pc[:runtime.Callers(skipped, pc[:])]).Next()
	return caller.Function == "github.com/hashicorp/raft.(*Raft).processLogs" ||
		caller.Function == "github.com/hashicorp/raft.NewRaft"
}
