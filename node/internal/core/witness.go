package core

import (
	"github.com/quorate/quorate/store"
)

// This file tracks whether the node is a witness: a Raft voter that stores the log and snapshots,
// but keeps no data in memory. A running server can become a witness and a full replica again, so
// the configured role may differ from the current one.

// IsWitness reports whether this node has no data in memory because it is a witness.
func (c *Core) IsWitness() bool { return c.Options.Witness || c.WitnessReplica() != nil }

// WantsToWitness reports whether this server is configured to be a witness.
func (c *Core) WantsToWitness() bool {
	return c.Options.KeepsNoData != nil && !c.ClusterMode() && c.Options.KeepsNoData()
}

// WitnessReplica returns the open witness replica of the first shard, or nil.
func (c *Core) WitnessReplica() *store.Witness { return c.witness.Load() }

// SetWitness publishes the witness replica, or removes it if w is nil.
func (c *Core) SetWitness(w *store.Witness) { c.witness.Store(w) }

// TakeWitness removes w if it is still the published witness replica. If it returns true, the
// caller must close w.
func (c *Core) TakeWitness(w *store.Witness) bool { return c.witness.CompareAndSwap(w, nil) }
