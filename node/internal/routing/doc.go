// Package routing finds the replica that serves a command, and delivers published messages to other
// nodes.
//
// [Router] maps a slot to the local leader of its shard, or to an error reply such as MOVED. Every
// command passes through it, so its fast path takes no lock. During an election it waits briefly
// instead of failing, which turns most failovers into a short delay for clients.
//
// [Reads] serves linearizable reads from followers, and selects the shards for commands without a
// key. [PubSub] sends messages directly over peer connections. Sending them through a Raft log
// would add a disk write for a guarantee that Redis does not give.
//
// The package only reads the slot map. It learns about failures and migrations through small
// interfaces instead of importing those packages, so a command's path cannot start a change of the
// cluster. Package forward sends commands to other nodes in plain mode.
package routing
