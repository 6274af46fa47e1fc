// Package migration moves slots and their keys between shards.
//
// [Slots] implements the operator commands: it assigns slots, starts migrations and changes the
// number of shards. It records migrations in the slot map. [Moves] carries them out on the leader
// of each source shard. The node that received the command could drive the migration instead, but
// the migration would then stop when that node fails.
//
// A migration proceeds in steps of a limited number of slots. A step copies keys in the background,
// and blocks clients only while it seals the slots, sends the last changes and commits the new
// owner. A slot is never served by two shards. [ActiveSteps] lets routing and leadership transfers
// wait for a running step.
//
// [Swaps] implements SWAPDB across shards. It belongs here because it is also recorded in the slot
// map, and no slot may move while it runs.
package migration
