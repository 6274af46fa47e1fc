// Package dispatch completes operations that a shard has not run. It retries each operation
// according to its [fsm.Result]:
//
//	Status          Before the next attempt
//	Skipped         Wait for a newer slot map.
//	NeedsScript     Copy the script from a shard that has it.
//	NeedsKeys       Add the keys. For KEYS and the like, or after many attempts, pause all shards.
//	NeedsAnswers    Run PUBSUB or COMMAND at the client's node, and send the replies along.
//	NeedsAllShards  Pause all shards, and run the script as a transaction on all of them.
//
// Package forward retries pipelined scripts in batches before it falls back to this package.
//
// Some failures concern a whole batch, or one part of a cross-shard operation. The layer that can repeat
// just that part classifies them, and runs the same [Loop] on the same budget:
//
//	regions.sessions.Do             No region accepts the write yet (WrongRegion).
//	lending.Coordinator.retryUntil  A cross-shard transaction or read has been aborted.
//	forward.Shards.hold             Not all shards could be paused.
//	forward.Group.attempt           The shard has no primary, or a new one.
//
// Search queries do not use it, because their TIMEOUT limits their retries. Nor do the nodes' own requests
// to a primary (core.Leaders).
//
// Complete does not make the first attempt. Planning every attempt here would be more uniform, but a
// single node would pay for routing that it does not need. Instead, whoever has sent a batch calls
// [Complete] if a result asks for it: package forward for several nodes or shards, or else the session.
//
// # Invariants
//
//   - An operation runs again only if its result says that it has had no effect. Its reply is never
//     examined. An error from a shard is final, unless it only means that the pause of all shards
//     has ended before the operation ran.
//   - Each attempt has its own replies and its own waiter. It inherits only the keys and answers that
//     earlier ones have requested.
//   - Operations are completed in order. The batch ends after the first retried operation, and the
//     session sends the rest again, unless one of them has taken effect already.
//   - Every reason has a bound. Waiting is charged to the batch's retry.Budget, and attempts are counted.
package dispatch
