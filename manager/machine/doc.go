// Package machine runs the manager of one machine.
//
// All managers of a cluster are alike. Each runs the servers that the cluster state assigns to its
// machine, and accepts requests for the whole cluster. The manager on the machine of the system
// database's primary also moves the databases toward their desired state.
//
// # Structure
//
// [Manager] assembles the cluster state (package cluster), the local servers (host), the leading
// manager's tasks (control), users' requests (requests) and the status of all machines (survey).
// This package adds the parts that turn machines into a cluster. The types peers and peerServer
// carry requests between managers. Machines enter and leave through membership and joinServer,
// while monitor and recovery handle failed machines. Access control is divided among authenticator,
// databaseUsers and admission. Feature packages reach the cluster through [Operator].
//
// Each part owns its state and locks. It gets the shared core and the few parts that it calls, as
// connect.go shows, and never the Manager. One large type would need no wiring, but would hide
// which code can touch which state. Separate packages would have to export the core and the
// protocol between managers, which nothing else uses.
//
// # Design
//
// The state lives in the system database, which is an ordinary Quorate server. A separate log for
// the managers would be a second store with a second consensus implementation.
//
// Only a machine's own manager starts, stops and deletes servers there, according to the state. If
// the leading manager did so remotely, a delayed request could start a server that had been
// deleted.
//
// Member IDs are never reused, so a server that is missing from the newest state can be deleted. A
// new member knows all other members from its first start, including departing ones. Otherwise, it
// would create an empty database.
//
// After the loss of a majority, an operator can continue from the newest state file as a new
// generation. The state of earlier generations is then void (generation.go).
package machine
