// Package nonblock reduces the scheduling and system call overhead of socket I/O.
//
// Go's sockets never block: a call that cannot proceed returns immediately, and the goroutine waits
// in the poller. The runtime nevertheless treats each call as possibly blocking. If one takes 20
// µs, as is common on a virtual machine when it wakes another process, the runtime's monitor hands
// the processor to another thread, for no benefit, and never goes idle itself.
//
// On Linux, [Conn] makes these calls without notifying the scheduler. [Together] also combines the
// calls of many connections, and [Park] lets an idle connection wait without a goroutine.
//
// The connections remain net.Conn values and use the runtime's poller. A custom poller for all
// sockets would lose deadlines and TLS.
package nonblock
