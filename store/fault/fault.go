// Package fault defines fault points at which a test can kill the process or fail an operation. In
// a build without the tag "hooks" they do nothing.
//
// With it, QUORATE_FAULT=ACTION:POINT:N acts when POINT is reached for the Nth
// time: "kill" ends the process as kill -9 does, "error" has the operation there
// fail as a broken disk does, and goes on failing; "slow" has it take 30 ms from then on. QUORATE_FAULT_SEGMENT is the
// size of the log's segments. QUORATE_FAULT_CLOCK names a file that says by how many milliseconds the groups' wall clock is ahead.
//
// The action "slow" ends once the file that QUORATE_FAULT_RECOVERED names exists.
//
// The action "panic" raises a panic for each request that contains PanicMarker, from the Nth on.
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
