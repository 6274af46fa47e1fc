// Package panics reports the panics that a node survives, and enforces the end of the others.
//
// The rule is: a node recovers from a panic only where it can discard everything that the failed
// code may have changed, and any other panic ends the process. These are the places, with what they
// discard:
//
//   - The parser of client requests discards the connection (transport/panics.go).
//   - A read or a search query changes nothing, and discards its replies (fsm/read.go,
//     fsm/search/reader.go).
//   - The trial of a blocking command discards its scratch copy of the keys (fsm/scratch.go).
//   - The compiler of the old Lua engine discards the function that it was compiling
//     (fsm/lua/compile.go).
//   - An update of a search index discards that index (fsm/search/index.go).
//   - The apply loop discards the shard's state machine, and rebuilds it (fsm/poison.go).
//   - Opening a damaged bbolt file discards that file's handle, and fails (store/files.go).
//
// Recovering around whole requests would keep more connections open. But connection commands, server
// commands and requests of other nodes take locks and change state that all connections share, and
// a deferred unlock does not repair what the lock protects. A node that then hangs or replies
// wrongly still answers heartbeats, which is worse than a crash, because no failover happens.
//
// A few functions change shared state although they run below a recovery, such as the registration
// of a blocked read, or a handler of net/http, which recovers by itself. They defer [Exit].
//
// Under "go test" and in builds with the tag hooks, every panic whose value is not a Provoked is
// raised again, so that recovery cannot hide a bug from a test. test/harness also reads the log of
// each server that it stops, which covers ordinary builds.
package panics

import (
	"fmt"
	"io"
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
	stderr = io.Writer(os.Stderr)
)

// LogTo sets the process's log for panics. Until it is called, they go to standard error.
func LogTo(l Logger) { logger.Store(&l) }

// Count returns the number of panics that the process has survived.
func Count() int64 { return count.Load() }

// Exit, if it is deferred directly, turns a panic of the calling function into the end of the
// process, before any caller can recover. The status is 2, as for an unrecovered panic.
func Exit() {
	if v := recover(); v != nil {
		// The logger may need a lock that this goroutine holds.
		fmt.Fprintf(stderr, "panic: %v\n\nexiting, because shared state may be inconsistent\n\n%s", v, debug.Stack())
		exit(2)
	}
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
	fmt.Fprintln(stderr, append([]any{Message}, args...)...)
}

// Note counts a panic that the caller has recovered from and logs itself.
func Note(v any) {
	if _, provoked := v.(Provoked); strict && !provoked {
		panic(v)
	}
	count.Add(1)
}
