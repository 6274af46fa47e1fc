// Package captures moves the catalog and captured changes between shards, and implements CHANGES.
//
// The state machine decides everything that must be exact (packages fsm and fsm/capture). This
// package only carries messages, all of which may be lost, repeated or late. Each primary exchanges
// the catalog with the others, and runs one sender for each capture.
//
// Senders push their items. If the stream's primary fetched them instead, it would have to poll every
// shard for every capture, even when idle. It collects the batches in memory, and logs only the items
// that are ready, so that items which depend on each other share one entry.
//
// Without captures or indexes, the package sends no messages and sets no timers.
package captures
