package process

// A request is there several times on its way through the log, and a Go process that is refused memory ends. So where
// the process has a limit (ulimit -v, or of its container) one client's request may take a part of what is left at the
// start, and who sends more is disconnected. Large requests of all clients together may take as much, and so may large
// replies; there clients wait for their turn. Small ones aren't counted: many clients would reach any limit.

// requestShare is which part that is.
const requestShare = 8

// leastRequest is what a request always may take.
const leastRequest = 8 << 20

// RequestMemory returns how large a client's request may be, given what is left to the process.
func RequestMemory(left int64) int64 {
	return max(left/requestShare, leastRequest)
}

// ScriptMemory returns how much a script may allocate at the most, given what is left to the process: the collector, and tables that
// grow, need several times that.
func ScriptMemory(left int64) int64 { return max(left/requestShare, leastRequest) }
