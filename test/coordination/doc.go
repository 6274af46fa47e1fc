// Package coordination exhaustively searches small models of leases, captures and the catalog. It
// imports no server code.
//
// A shard is modelled as a log, and each transition is atomic. Each case is searched with all
// rules, and again without each rule that it tests. That search must violate the guarantee that the
// case names. Run the tests with -v to see a shortest counterexample for every rule.
//
// # Leases
//
// A lease is a key with a fencing token and a ttl. The models check these guarantees:
//
//   - L1: a key has at most one valid token, and FENCE and RENEW succeed only with that token.
//   - L2: each token exceeds all earlier ones.
//   - L3: a lease lasts at least ttl after its last successful ACQUIRE or RENEW was sent.
//   - L5: an outage uses at most a fifth of ttl, and a holder that keeps renewing keeps its lease.
//   - L6: attached keys, and no others, are deleted with their lease or when they are unlocked.
//
// Marks are hidden keys that hold the token of a lease or an attached key. An orphan is an attached
// key whose lease is missing or has another token. A shard has authority over a slot while it
// serves the slot and its region writes it. The rules are:
//
//  1. Any change to a lease key deletes its mark, and so does the deletion of an attached key. This
//     includes write-backs, even without authority, but not keys that arrive by migration.
//  2. Marks migrate like other keys. The last token survives a flush, and migrates even if the slot
//     is otherwise empty. A handover waits for key locks.
//  3. A shard expires leases and deletes orphans only with authority, and never while the key is
//     locked. It looks for orphans after each operation, unlock and gain of authority.
//  4. Gaining authority restarts deadlines, also after an aborted migration.
//  5. FENCE locks the lease key for reading. A change at the coordinator deletes the transferred
//     mark. The coordinator reports keys that were deleted and created again. A locked attached key
//     is unreadable.
//  6. RENEW passes a read lock. Under a write lock it restarts the deadline but does not succeed.
//  7. The lease clock advances by the difference between consecutive readings of one process. The
//     leader takes a reading after the entry's commands have arrived.
//  8. A reading exceeds by at most a fifth of the shortest ttl the process's own reading that was
//     applied when it built its previous entry. ACQUIREs in flight count toward the shortest ttl.
//     Time above this cap, and time in which client writes are paused, is dropped permanently.
//
// # Captures
//
// A capture is a stream of changes. Each shard records an operation as a numbered item in its
// outbox. The stream's shard fetches the items, and keeps a cursor for each source. A vector has
// the highest item number that a shard knows of from each shard. A new epoch restarts outboxes,
// vectors and cursors, and writes a reset into the stream. The model checks these guarantees:
//
//   - C1: each committed operation enters the stream exactly once, unless a reset covers it.
//   - C2: an operation follows those whose writes it read or overwrote.
//   - C3: the entries of an operation appear together.
//   - C5: HEAD replies only when the stream has every change acknowledged before the call.
//   - C7: delivery causes no reset unless writes were lost.
//   - mirror: a reader that calls HEAD and SCAN after each reset ends with a copy of the data.
//   - progress: outboxes drain, and HEAD replies.
//
// The rules are:
//
//  1. The coordinator records a whole transaction as one item, and a write-back records nothing. A
//     coordinator must serve a slot, or HEAD would overlook it.
//  2. Key locks, write-backs and the last batch of a migration carry the epoch and the whole
//     vector. The receiver adopts a newer epoch first, and ignores the vector of an older one.
//  3. An item is delivered only if it has the stream's epoch and directly follows its cursor, and
//     if the cursors cover the vector under which it was created.
//  4. Cursors are stored in the stream's slot. Delivery pauses while the stream is locked or its
//     slot is sealed. A source drops items only up to a committed cursor of its own epoch.
//  5. A shard is removed only with an empty outbox. Its cursor stays, because vectors refer to it.
//  6. HEAD collects vectors from shards that are in the stream's epoch and together serve all
//     slots, and waits for those items. It starts again after a reset.
//  7. Each shard of a new primary region enters a new epoch before it serves writes or HEAD. An
//     epoch that spreads through the catalog afterwards comes too late.
//  8. A shard that may have lost log entries begins a new epoch.
//
// Rule 8 makes checksums of items unnecessary, but they cannot replace it. They miss the loss of
// half of a cross-shard transaction, and of an undelivered write that SCAN has seen. A reused
// number can also make an item wait for itself. If delivery checks for losses nevertheless, the
// source must compare the cursor's number and checksum on every fetch, before it drops anything. A
// mismatch counts only if a confirmed leader reports it and the cursor has not moved since.
//
// # Catalog
//
// The catalog holds definitions. Its master is in slot 0, and every shard has a copy. The model
// checks these guarantees:
//
//   - coverage: a shard that serves a slot has every acknowledged change.
//   - convergence: all copies eventually equal the master, even after it has lost writes.
//   - progress: every change is eventually acknowledged.
//
// The rules are:
//
//  1. A shard accepts only newer versions, without exception.
//  2. If a copy is ahead of the master, or has its version with other content, the master raises
//     its own version above that of the copy. Overwriting the copy could undo a later change.
//  3. The last batch of a migration carries the sender's copy. A shard that is given an unassigned
//     slot fetches the master after the assignment, and before it serves the slot.
//  4. A change is acknowledged once each assigned slot was served by a shard whose copy had the
//     master's version and content. A sealed slot is not served.
//
// # Differences from the server
//
// The models do not cover these choices, which the tests in fsm and test/sim check instead:
//
//   - Shards send their items, instead of having them fetched.
//   - An outbox that discards items for a new epoch records another reset.
//   - A shard that has lost log entries may serve briefly before it begins an epoch.
//   - A shard that is given an unassigned slot serves it at once, and records a reset as soon as it
//     knows the capture.
//
// # Bounds
//
// The lease model has one lease key, one other key and up to two tokens. The capture model has
// three shards, two keys, up to three operations, one open transaction and one change of epoch. The
// catalog model has three changes. Package test/lending covers lost and duplicated messages of
// transactions.
//
// The models omit waiters, key expiry, eviction, trimming, back pressure, creating and dropping
// captures, forced promotion and active-active databases. A lease's shard is never the coordinator,
// and no transaction or migration is open when a capture's shard loses log entries.
package coordination
