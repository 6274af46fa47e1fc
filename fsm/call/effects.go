package call

import (
	"slices"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// The effects of a write are the commands that append-only files, Redis replicas and secondary
// regions receive. By default, a command that has changed something is its own effect. A handler must
// propagate other commands if its result depends on the time or on random numbers, or if Redis 7.0
// would not understand it.
//
// In an active-active database, a write also leaves mutation records, which say which elements it has
// changed (package converge). By default, the record says that the command has replaced its keys,
// so that the latest write wins. Command.Mutations derives finer records from the effect. A handler
// that increments, or whose effect does not name the changed elements, records them itself.

// Propagating reports whether anything consumes effects. Check it before you compute one.
func (c *WriteCall) Propagating() bool { return c.env.Host.Propagating() }

// Propagate adds an effect. The command itself is then not propagated. The arguments escape to the
// heap, so pass package-level variables for constant words, or check Propagating first.
func (c *WriteCall) Propagate(args ...[]byte) {
	if c.Propagating() {
		c.env.Host.Propagate(slices.Clone(args)) // The copy keeps the caller's slice on its stack.
		c.env.Propagated = true
	}
}

// PropagateNothing keeps the command from being propagated, even if it has changed something.
func (c *WriteCall) PropagateNothing() { c.env.Propagated = true }

// PropagateAlways propagates the command, even if it has changed nothing.
func (c *WriteCall) PropagateAlways() { c.Propagate(c.Args...) }

// RecordsMutations reports whether mutation records are needed. If so, the handler must add them
// with Record, because none are derived from its effects any more.
func (c *WriteCall) RecordsMutations() bool { return c.Regions().ClaimMutations() }

// Record adds a mutation record for a key.
func (c *WriteCall) Record(key []byte, mutation converge.Deed) {
	// Encoding it here keeps the handler's scratch buffers from escaping through the interface.
	c.Regions().Record(c.DB, key, mutation.Append(nil, c.DB, key), mutation.Writes())
}

// Effect lets Command.Mutations and Command.Split describe a propagated command to other regions.
// The command has already run.
type Effect interface {
	// Find returns the current entry of a key in the command's database, or nil.
	Find(key []byte) *keyspace.Entry
	// Record adds a mutation record for a key.
	Record(key []byte, mutation converge.Deed)
	// RecordWritten adds a mutation record for each key that the command may have changed.
	RecordWritten(mutation converge.Deed)
	// Send replicates a command whose only key is args[1].
	Send(args ...[]byte)
}
