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
// Other goroutines queue push messages for a session (output_queue.go), and read the copy of its
// state that it publishes for CLIENT LIST. One janitor per server enforces timeouts and output limits.
//
// # The parts of a Session
//
// Each part owns its state, does not know Session, and can be tested alone:
//
//	input          Buffers and parses requests, and reads ahead while the output is blocked.
//	output         Collects replies. Its queue orders them with push messages, and writes them.
//	transactions   Holds the commands of MULTI and the keys of WATCH.
//	subscriptions  Connects the output queue to channels and patterns.
//
// Smaller parts are identity, batch, reporter and otherNodes. Input and output share a connection,
// which holds the socket. Session.initParts gives the parts their dependencies.
//
// Admission, running a batch, EXEC, blocking commands and SYNC are methods of Session, with a file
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
