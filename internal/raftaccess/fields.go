package raftaccess

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/hashicorp/raft"
)

// Fields refers to unexported fields of one running Raft instance. Its methods do no I/O and are
// safe for concurrent use.
type Fields struct {
	conf             *atomic.Value // holds a raft.Config
	followerNotifyCh chan struct{}
	leaderNotifyCh   chan struct{}

	lastLock                            *sync.Mutex // guards the following fields
	lastLogIndex, lastLogTerm           *uint64
	lastSnapshotIndex, lastSnapshotTerm *uint64
}

// FieldsOf looks up the fields of r. It panics if one is missing or has a different type, so an
// incompatible version of the library fails as soon as the first replica starts.
func FieldsOf(r *raft.Raft) Fields {
	return Fields{
		conf:             field[atomic.Value](r, "conf"),
		followerNotifyCh: *field[chan struct{}](r, "followerNotifyCh"),
		leaderNotifyCh:   *field[chan struct{}](r, "leaderNotifyCh"),

		lastLock:          field[sync.Mutex](r, "lastLock"),
		lastLogIndex:      field[uint64](r, "lastLogIndex"),
		lastLogTerm:       field[uint64](r, "lastLogTerm"),
		lastSnapshotIndex: field[uint64](r, "lastSnapshotIndex"),
		lastSnapshotTerm:  field[uint64](r, "lastSnapshotTerm"),
	}
}

// Config returns the configuration that is in effect.
func (f Fields) Config() raft.Config { return f.conf.Load().(raft.Config) }

// SetConfig replaces the configuration without validating it. Timers that are already running keep
// their deadlines. Callers that modify the result of Config must serialize their updates.
//
// A leader needs a lease timeout that is longer than its heartbeat timeout, which the public
// ReloadConfig rejects. ReloadConfig also cannot change LeaderLeaseTimeout or CommitTimeout.
func (f Fields) SetConfig(c raft.Config) { f.conf.Store(c) }

// WakeFollower makes a follower check its heartbeat timeout now, and start an election if that has
// passed since its last contact. A candidate restarts its timer if the election timeout has
// changed. A leader ignores the call.
//
// After SetConfig has shortened the timeout, a follower would otherwise still wait for the old one.
// The library sends this signal only from ReloadConfig.
func (f Fields) WakeFollower() { signal(f.followerNotifyCh) }

// SendHeartbeats makes a leader send a heartbeat to every member now. Other roles ignore the call.
//
// Idle shards use it to send their heartbeats at the same moment, in one network message, which the
// library's randomized timers prevent. The library sends this signal only from ReloadConfig.
func (f Fields) SendHeartbeats() { signal(f.leaderNotifyCh) }

// ForgetEntries tells the library that the entries first to last have been deleted. If they include
// its cached last entry, the log now ends with the preceding entry, whose term is previousTerm. If
// that is 0, the log is empty, and ends where the snapshot does.
func (f Fields) ForgetEntries(first, last, previousTerm uint64) {
	f.lastLock.Lock()
	defer f.lastLock.Unlock()
	switch {
	case *f.lastLogIndex < first || *f.lastLogIndex > last:
	case previousTerm == 0:
		*f.lastLogIndex, *f.lastLogTerm = *f.lastSnapshotIndex, *f.lastSnapshotTerm
	default:
		*f.lastLogIndex, *f.lastLogTerm = first-1, previousTerm
	}
}

// signal relies on the channel's buffer to keep the signal while the library's main loop is busy.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func field[T any](r *raft.Raft, name string) *T {
	want := reflect.TypeFor[T]()
	f, ok := reflect.TypeFor[raft.Raft]().FieldByName(name)
	if !ok || f.Type != want {
		panic(fmt.Sprintf("this version of hashicorp/raft has no field %s of type %v", name, want))
	}
	return (*T)(unsafe.Pointer(reflect.ValueOf(r).Elem().FieldByIndex(f.Index).UnsafeAddr()))
}
