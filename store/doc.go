// Package store runs Raft groups. It turns batches of commands into log entries, decides when a
// read may be answered, and maintains logs, snapshots and membership.
//
// # Invariants
//
//   - Nothing follows from an entry that the leader's own log doesn't have yet: no answer, no read, no news of its commit (overlap.go).
//   - One entry is in flight per group (propose.go). Clients never see a state that is being loaded.
//   - What a replica finds in its log at the start is on stable storage before it counts.
//   - A segment of the log has its name only while it is complete; the oldest loses it first. The log never takes the room of the next
//     snapshot (disk_space.go).
//   - A replica has one state in memory. It drops that before it restores a snapshot, which is complete on the disk and has the right checksum.
//   - In the term in which a replica starts it votes only for whom it is known to have voted for. A voter looks at a candidate's log, not at
//     its own configuration (ballot.go), and knows candidates by ID, never by address (signed.go).
//   - A replica's Raft library is shut down only when nobody waits for its answer any more: it may forget to give one.
//
// # Where things are
//
//	replica         replica.go: one member of any group; group.go: one of a data group, with its machine; parts.go: its parts;
//	                errors.go: what a caller gets, and whether anything was executed
//	commands        do.go: a unit of them runs, as a write or as a read
//	writes          admission.go: where one can be refused, and why there; propose.go: makes entries of those that wait, and waits for them;
//	                queue.go: the others; build_entry.go: what is in an entry; gather.go, pressure.go: how long it waits for more;
//	                overlap.go: the leader writes while its followers do; blocked.go: blocking commands;
//	                scripts.go: scripts that are tried as reads first; evict.go, memory_needs.go: room for data; expire.go: keys that nobody asks for; gate.go: slots that are moving
//	several groups  lending.go: lends keys to transactions over several groups, and runs them; lending_large.go: their large values; lending_queue.go: who waits for such keys;
//	                lending_reads.go: reads over several groups
//	reads           confirm.go: asks a majority whether this replica still leads; lease.go: does without that for a while;
//	                readindex.go: new ones at followers; commit_flush.go: when followers learn what is committed
//	leadership      leadership_begin.go: from when a leader serves; leadership_succession.go: who stands when one has ended;
//	                leadership_restart.go: the first election after a restart;
//	                ballot.go: votes for candidates that have come meanwhile; signed.go: which replica one is; failure_detector.go: when silence is a failure;
//	                raft_timers.go: the library's timers; calm.go: a group in which nothing happens; crowd.go: one with very many learners; running_clock.go: time in which this process was running
//	snapshots       snapshot.go: when one is taken; snapshotfiles.go: their files; pace.go: leaves time to others;
//	                disk_space.go: keeps room on the disk for the next one
//	start           loading.go, ahead.go: load snapshot and log; files.go: opens a replica's files and checks them;
//	                bolt_library.go, bolt_plain.go, bolt_riscv64.go: bolt files; boltcheck.go: damage in one; stable.go: term and vote; bootstrap.go: first members;
//	                recovering.go: a replica whose log was damaged; compare.go: what a replica holds, discard.go: one that gives that up; unwritten.go: whether a client has ever written
//	log             raftlog.go: the library's messages; logcache.go: the newest entries in memory;
//	                package wal: the log that all groups of a node share
//	disk            disk.go: ends the process when the disk fails or hangs, and measures the free space;
//	                disk_time.go: how long its writes take; stuck.go: an entry for which others have no room
//	members         membership.go: adds and removes; replace.go: a node that has lost its disk takes its old vote over;
//	                patient.go, heartbeat.go: followers that can't be reached; sole.go: one goes on without the others; refound.go: and of one that is founded again;
//	                witness.go, witness_snapshot.go, witness_source.go: members without data; witness_preload.go: one gets them into memory
//	other replicas  acked.go: WAIT; replicas.go: min-replicas-to-write; catchup.go: waits until this one is up to date
//	files           import.go: an RDB file takes the state's place; archive.go: reads a node that is stopped;
//	                history.go: log and snapshot of one that works, for an archive;
//	                feed.go: effects for append-only files and replicas of Redis's kind; following.go: another server is followed;
//	                region.go: the database is in several regions
//
// Packages below: wal, checksum (of small files), fault (places where tests have a process die).
package store
