// Package fault defines fault points at which a test can kill the process or fail an operation.
// They do nothing in a build without the tag "hooks".
//
// With that tag, QUORATE_FAULT=ACTION:POINT:N takes effect when POINT is reached for the Nth time.
// The actions are:
//
//   - kill: the process ends as with kill -9.
//   - error: the operation fails from then on, as on a broken disk.
//   - slow: the operation is delayed by 30 ms, until the file that QUORATE_FAULT_RECOVERED names
//     exists.
//   - panic: each request that contains PanicMarker panics, from the Nth on.
//
// QUORATE_FAULT_SEGMENT sets the size of log segments. QUORATE_FAULT_CLOCK names a file with the
// number of milliseconds to add to the shards' wall clock. QUORATE_FAULT_BUDGET lets scripts
// hold more memory than the process has.
package fault

// Points are those that a node meets while it serves. Each stands between two steps that a crash must not
// be able to separate to any harm.
var Points = []string{
	"log: before a batch is written",
	"log: after a batch is written",
	"log: before a segment gets its name",
	"log: after a segment got its name",
	"log: before a segment is given up",
	"log: after a segment is given up",
	"log: before a spare gets its salt",
	"log: before a torn end is wiped",
	"snapshot: before it is in place",
	"snapshot: after it is in place",
	"vote: before it is written",
	"vote: after it is written",
}

// Errors are the operations that can be made to fail.
var Errors = []string{
	"log: write",
	"log: sync",
}

// The points at which a request can be made to panic, and the text that the request must contain.
const (
	ClientCommand = "client: after a command" // the marker is in the last argument
	PeerRequest   = "peer: after a request"

	PanicMarker = "panic-now"
)
