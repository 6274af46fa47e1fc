package raftaccess

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// EndWith makes f.Error return raft.ErrRaftShutdown once end is closed. The entry may still be
// committed. Call it before Error, on a result of Raft.Apply.
//
// The library answers from its main loop, which may be waiting for a disk that hangs. Without this
// function, each entry would need a goroutine that can be abandoned.
func EndWith(f raft.ApplyFuture, end chan struct{}) {
	// A future that has failed at once is not a pointer. The others start with a deferError.
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer {
		v.Elem().Field(0).FieldByName("ShutdownCh").Set(reflect.ValueOf(end))
	}
}
