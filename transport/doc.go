// Package transport serves client connections: listeners, RESP2 and RESP3, sessions, MULTI, and the
// commands that concern the connection itself.
//
// A [Server] accepts connections and holds what they share, such as subscriptions, the tracking
// table and memory budgets. A [Session] is one connection. The package reaches data only through
// the interfaces [Router] and [Group], so it does not matter to a session where a shard runs.
//
// # The path of a command
//
// A session's goroutine works in rounds. It parses the input that has arrived (reader.go), looks up
// each command (dispatch.go), and checks whether it may run now (admission.go). Connection
// commands, such as AUTH, run in the session. Consecutive data commands for one shard form a batch
// (fsm.Unit), which the shard runs as one log entry or one read (batch_run.go). At the end of the
// round, the session writes the replies of the whole pipeline at once.
//
// Other goroutines queue push messages for a session (push.go), and read the copy of its state that
// it publishes for CLIENT LIST. One janitor per server enforces timeouts and output limits.
//
// # The parts of a Session
//
// State with rules of its own is a separate type that does not know Session: input, identity,
// batch, largeReplies, pushWriter, reporter and otherNodes. Session.initParts gives them their
// dependencies. On the path of an ordinary command, the session passes them values as arguments.
// They call back through small interfaces only for push messages and large transfers.
//
// Admission, running a batch, MULTI, blocking commands and SYNC are methods of Session, with a file
// for each subject. They use most of the session's state and call each other. As separate types
// they would need either a pointer to the session, which hides nothing, or a large interface, which
// would add indirect calls to every GET and SET.
//
// # Why not redcon's server
//
// Package redcon splits complete commands into arguments and formats replies. Its server reads
// without a limit and has its own error texts. Quorate needs limits that depend on what a client is
// sending and on whether it has logged in, and it needs a whole pipeline to form a batch.
package transport
