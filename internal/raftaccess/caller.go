package raftaccess

import "runtime"

// This file tells the log store why hashicorp/raft reads an entry, which only the call stack
// reveals. The library queues thousands of entries for the state machine. To save memory, the store
// may omit their content until they are applied (store/apply_backlog.go), but never in entries for
// a follower.

// ReadsForApply reports whether the calling GetLog reads an entry for the state machine, or for
// the library's search for configurations at its start, and not for another replica.
func ReadsForApply() bool {
	const skipped = 3 // runtime.Callers, this function and GetLog.
	var pc [1]uintptr
	caller, _ := runtime.CallersFrames(pc[:runtime.Callers(skipped, pc[:])]).Next()
	return caller.Function == "github.com/hashicorp/raft.(*Raft).processLogs" ||
		caller.Function == "github.com/hashicorp/raft.NewRaft"
}
