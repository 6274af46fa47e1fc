// Package store runs Raft groups. It turns batches of commands into log entries, decides when a
// read may be answered, and maintains logs, snapshots and membership.
//
// A [Replica] is this node's member of one Raft group, with any state machine. It wraps
// hashicorp/raft, and adds failure detection, faster elections and the confirmation of leadership.
// A [Group] is a Replica whose state machine is a shard (fsm.Machine). A [Witness] votes and stores
// the log, but keeps no data in memory. [Files] holds a replica's log, vote and snapshots, and
// [Disk] monitors the disk below them. Package wal provides the log that a node's groups share.
//
// # Writes and reads
//
// [Group.Do] runs a batch of commands (fsm.Unit). A batch that writes waits in a queue. One
// goroutine, the proposer, combines the waiting batches into an entry (propose.go), and the library
// applies the entry once it is committed (apply.go). The checks that can refuse a write are listed
// in admission.go, and errors.go states for each error whether anything was executed.
//
// A batch that only reads runs on the caller's goroutine, after a majority has confirmed that this
// replica still leads (confirm.go) or while its lease lasts (lease.go). A follower can answer once
// it has applied the log up to the leader's confirmed position (readindex.go).
//
// # The parts of a Group
//
// [Eviction], [Snapshots], [Startup], [Blocked], [Comparison], [Participant] and expiry each own
// the state of one job. They share shardState, which is the machine with its lock and its clock.
// Anything else that a part needs is a value, a function, or a small interface that it declares,
// and parts.go shows all of these dependencies. Building an entry, applying it and replacing the
// machine involve nearly every part, so those are methods of Group itself.
//
// A pointer from each part to the Group would need less wiring, but would let any part depend on
// any other unnoticed. shardState is a concrete type instead of an interface, because every read
// and write uses it: through an interface, the calls would be indirect and their closures would be
// allocated.
//
// # Invariants
//
//   - An entry has no visible effect until it is in the leader's own log: it causes no reply, no
//     read sees it, and no follower learns of its commit (overlap.go).
//   - An entry that depends on the exact state is alone in flight (independent.go).
//   - Clients never see a state that is being loaded.
//   - The entries that a replica finds in its log at startup are synced before they count.
//   - A log file gets the name of a segment only once it is initialized and synced. Segments are
//     deleted oldest first, so a crash leaves no gap between them.
//   - The log never uses the disk space for the next snapshot (disk_space.go).
//   - A replica has one state in memory. It frees that state before it restores a snapshot, which
//     by then is complete on disk and has a verified checksum.
//   - In the term in which a replica starts, it votes only for the candidate that it is known to
//     have voted for. A lost record of its vote therefore cannot cause a second vote (stable.go).
//   - A voter judges a candidate by its log, not by the voter's own configuration (unknown_candidates.go), and
//     identifies it by ID, never by address (signed.go).
//   - The Raft library is shut down only when no caller waits for it, because it may never answer
//     afterward.
package store
