// Package conversation compares whole conversations between several clients and Quorate with the
// same conversations on Valkey, the oracle.
//
// A seed determines a program: clients, their nodes, and steps. A step is a pipeline from one
// client. Steps run one after another, so single-threaded Redis fixes every reply and the order of
// every pushed message. After a few steps, each listening client sends PING as a barrier. The
// comparison checks this contract of plain mode:
//
//   - A connection's commands on one key take effect in the order in which they were sent. With
//     several shards, the order between keys within one pipeline holds only with
//     "quorate-pipeline-order strict".
//   - A command that was answered precedes every command that is sent afterwards.
//   - When a reply arrives, the messages, keyspace events and invalidations that the command caused
//     are already queued for all clients on all nodes.
//   - WATCH is exact, except while slots migrate.
//
// A program ends with a concurrent phase. Its outcome is not deterministic, so it is checked
// against an invariant, on the oracle as well as on Quorate.
//
// The comparison tolerates only differences that docs/divergence.md or docs/commands.md describe.
// A comment gives the reason wherever the generator avoids one or the comparison ignores one.
//
// Every other topology runs with the default settings. The others draw directives, low limits and
// the feature level; see mixed.DrawSettings.
//
// To repeat a failure, use the command that it prints. To run for an hour:
//
//	make conversations CONVERSATIONS_TIME=1h
//
// QUORATE_BIN selects another server binary. The flags are in conversation_test.go.
package conversation
