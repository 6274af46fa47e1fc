// Package panics confines a panic to the connection whose request caused it, and ends the process
// if that is not safe.
//
// A request runs on a goroutine that also takes locks, holds semaphores and changes state that all
// connections share. Two designs were considered:
//
//  1. Recover from every panic, and make all shared state panic-safe: release each lock by defer
//     and undo each partial change. That needs an audit of hundreds of critical sections, and of
//     every future one. A deferred unlock also does not repair what the lock protects. A mistake
//     leaves a node that answers heartbeats but hangs or replies wrongly, which is worse than a
//     crash, because no failover happens.
//  2. Recover only if the stack shows that the goroutine was outside all such code, and exit
//     otherwise. A deferred function still sees the frames of the panic, so the check costs nothing
//     until a panic occurs. Where the check is too coarse, the process exits and fails over.
//
// This package implements the second. critical.go decides which frames are unsafe. Goroutines that
// a request starts are not guarded: their parent waits for a result that would never come, so a
// panic there ends the process. The apply loop has its own handling (fsm/poison.go).
//
// Under "go test" and in builds with the tag hooks, every panic whose value is not a Provoked is
// raised again, so that recovery cannot hide a bug from a test. test/harness also reads the log of
// each server that it stops, which covers ordinary builds.
package panics

import (
	"fmt"
	"os"
	"runtime/debug"
	"sync/atomic"
	"testing"
)

// Message is the log message for a panic that the process survived.
const Message = "recovered from a panic; please report this"

// ProvokedPrefix starts the text of a Provoked, by which readers of a log recognize it.
const ProvokedPrefix = "provoked by a test: "

// Provoked is the value of a panic that a test raises on purpose. It names the place.
type Provoked string

// Error implements error.
func (p Provoked) Error() string { return ProvokedPrefix + string(p) }

// Logger is the part of a logger that this package uses.
type Logger interface {
	Error(msg string, args ...any)
}

var (
	count  atomic.Int64
	logger atomic.Pointer[Logger]

	// Tests of this package replace these.
	strict = hooks || testing.Testing()
	exit   = os.Exit
)

// LogTo sets the process's log for panics. Until it is called, they go to standard error.
func LogTo(l Logger) { logger.Store(&l) }

// Count returns the number of panics that the process has survived.
func Count() int64 { return count.Load() }

// Guard calls serve and reports whether it returned. If serve panics, Guard logs and counts the
// panic and returns false. The caller must then close the connection without a reply, because the
// request may have taken effect. If shared state may be inconsistent, Guard ends the process with
// status 2, as an unrecovered panic does. The request's origin, such as "client", is for the log.
func Guard(origin, addr string, serve func()) (returned bool) {
	defer func() {
		if returned {
			return
		}
		v := recover()
		if v == nil { // runtime.Goexit
			return
		}
		if function := criticalFrame(); function != "" {
			// Neither a second panic nor the logger is safe here: outer deferred calls and the
			// logger may need a lock that this goroutine holds.
			fmt.Fprintf(os.Stderr, "panic: %v\n\nexiting: %s may have left shared state inconsistent\n\n%s",
				v, function, debug.Stack())
			exit(2)
			return
		}
		Report(v, origin, addr)
	}()
	serve()
	return true
}

// Report logs and counts a panic that the caller has recovered from and knows to be harmless. Call
// it from the deferred function, where the stack still shows the cause. args are key and value
// pairs for the log.
func Report(v any, args ...any) {
	Note(v)
	args = append(args, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	if l := logger.Load(); l != nil {
		(*l).Error(Message, args...)
		return
	}
	fmt.Fprintln(os.Stderr, append([]any{Message}, args...)...)
}

// Note counts a panic that the caller has recovered from and logs itself.
func Note(v any) {
	if _, provoked := v.(Provoked); strict && !provoked {
		panic(v)
	}
	count.Add(1)
}
