// Package fsm implements the deterministic state machine of a shard.
//
// A [Machine] is a function from a state and a log entry to a new state, replies and effects. It uses
// no clock, random source, network, file or goroutine. The primary puts the time and a random seed
// into each entry, along with its decisions, such as which keys to evict. Those decisions are
// internal commands, whose names start with "#". Package store provides the log and the lock.
//
// # Running commands
//
// A [Unit] is a batch of one client's commands, and an [Op] is one command or transaction in it.
// [Machine.Apply] runs the batches of a committed entry. [Machine.Read] runs a batch that only reads,
// without an entry.
//
// Most handlers are in the packages below fsm/commands. They are written against package call, and
// reach the machine only through the interface that host.go implements. The files cmd_*.go hold the
// commands that are part of the machine itself, such as EVAL, FLUSHALL and RESTORE. All commands are
// in one table (table.go). CONTRIBUTING.md explains how to add a command or a value type.
//
// # Subjects beyond single commands
//
// [Scripting] runs Lua scripts and functions. [WaitingClients] tracks blocked clients and WATCH.
// [Transfer] is this shard's side of slot migration. [KeyLoans] is its side of cross-shard
// transactions, which the code calls lending. [Region] is the machine's API for replication between
// regions, [Leases] that for leases, and [Captures] that for change capture.
// A [Snapshot] writes the state as an RDB file while entries continue to be applied.
//
// These parts own their state, but keep a pointer to the machine. Separate packages behind interfaces
// were the alternative. However, the apply loop consults each part, and the parts run commands or
// inspect each other's state in turn, so each interface would repeat much of the machine.
//
// # Invariants
//
//   - Replicas that have applied the same entries write the same snapshot, byte for byte. The order
//     of elements never depends on Go's maps or hash seeds.
//   - The machine's time is the latest time of any applied entry, so it never goes back.
//   - No entry contains a command above the entry's feature level.
//   - Keys and strings are stored in slabs that are freed explicitly. Code that keeps their bytes
//     after a command must copy them, or use the hook Keyspace.BeforeWrite.
//   - An open snapshot shares values with the live state. Code that changes an entry or its value must
//     call Keyspace.Modify, Overwrite or Written, as the lookups of package call do.
//   - A replica cannot refuse a committed command, so a command that allocates far more than the size
//     of its arguments declares that in advance (allocation.go).
//   - A shard checks that it serves a slot when it applies a command, not only when the command is
//     routed (sealed.go).
//   - Snapshots are decoded strictly. rdb.Decoder.Lenient, which accepts the formats of newer Redis
//     and Valkey versions, is only for data from other servers.
package fsm
