package raftaccess

import "runtime"

// This file tells the log store why hashicorp/raft reads an entry, which only the call stack
// reveals. The library queues thousands of entries for the state machine. To save memory, the store
// may omit their content until they are applied (store/apply_backlog.go). The entries that it reads
// for a follower are not sent at all (store/flow.go).

// ReadsForApply reports whether the calling GetLog reads an entry for the state machine, or for
// the library's search for configurations at its start, and not for another replica.
func ReadsForApply() bool {
	caller := reader()
	return caller == "github.com/hashicorp/raft.(*Raft).processLogs" || caller == "github.com/hashicorp/raft.NewRaft"
}

// ReadsForFollower reports whether the calling GetLog reads an entry for a request to a follower.
func ReadsForFollower() bool {
	caller := reader()
	return caller == "github.com/hashicorp/raft.(*Raft).setNewLogs" || caller == "github.com/hashicorp/raft.(*Raft).setPreviousLog"
}

// reader returns the name of the function that has called GetLog.
func reader() string {
	const skipped = 4 // runtime.Callers, this function, its caller and GetLog.
	var pc [1]uintptr
	caller, _ := runtime.CallersFrames(pc[:runtime.Callers(skipped, pc[:])]).Next()
	return caller.Function
}
