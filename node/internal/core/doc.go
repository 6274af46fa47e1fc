// Package core holds the state that all parts of a node share.
//
// [Core] has the options, the node's identity, the newest known slot map, the peer connections and
// the shutdown signal. Parts start their goroutines with [Core.Spawn], so that shutdown waits for
// them. A published slots.Map is immutable, so a part can use it without a lock.
//
// Three further types grant additional capabilities. [MapWriter] proposes changes of the slot map
// to the leader of the control group, called the control leader. [Replicas] opens and deletes the
// local replicas and owns the Raft log. [Leaders] tracks who leads each group and sends requests
// there. They could be methods of Core, but as separate types they show in each constructor what a
// part is able to change. The package imports no part. Where it needs one, as for opening a shard,
// it takes a function.
//
// The identity is persisted before the node acts on it. A replica votes only while it has its
// files, and a removed replica never returns. Only a slot map that the control leader confirms as
// the newest can create a replica, because startup replays older maps.
//
// Replicas.mu is acquired before Core.mu, and no lock is acquired after Core.mu.
package core
