// Package control runs the tasks of the leading manager, which move the cluster toward its desired
// state.
//
// Every manager has a [Leader], which is active while the system database's primary is on its
// machine. It checks whether each [Task] is due, and runs it one step at a time. Different
// databases are handled independently, so none waits for another.
//
// Leadership can change in the middle of any step. Each step therefore starts by inspecting the
// actual state, and must be safe to repeat.
//
// [Databases] places and upgrades the nodes of databases, changes their shards and primaries, and
// adopts manually started servers. [Authority] replaces the certificate authority. Other tasks
// track machines that are unreachable, are leaving or have new addresses.
package control
