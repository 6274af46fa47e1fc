package process

// A request is copied several times on its way through the Raft log, and a Go process ends if an
// allocation fails. Under ulimit -v or a container's limit, one request may therefore use only a
// fraction of the process's capacity (headroom.Capacity). A client that sends more is disconnected.
//
// server/clients.go derives the shared budgets for large requests and large replies from the same
// value. Clients wait for those budgets. Small requests are not counted, because enough clients
// would reach any limit.

// requestShare divides the capacity to give the limit for one request or script.
const requestShare = 8

// minRequestMemory is the lower bound of that limit.
const minRequestMemory = 8 << 20

// RequestMemory returns the size limit for a client's request, given the process's capacity.
func RequestMemory(left int64) int64 {
	return max(left/requestShare, minRequestMemory)
}

// ScriptMemory returns a script's allocation limit, given the process's capacity. With garbage and
// growing tables, the actual use is several times higher.
func ScriptMemory(left int64) int64 { return max(left/requestShare, minRequestMemory) }
