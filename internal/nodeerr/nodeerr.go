package nodeerr

import "errors"

// This file declares errors that one node returns to another. Package peer gives them codes, so
// that errors.Is works at the caller. Older releases match the texts, which must therefore not
// change. The control group is the Raft group that stores the slot map, and any other group is a
// shard.

// These errors mean that a request had no effect because it did not reach a leader.
var (
	ErrNoCluster        = errors.New("this node belongs to no cluster yet")
	ErrNoControlLeader  = errors.New("the control group has no leader at the moment")
	ErrNotControlLeader = errors.New("not the leader of the control group")
	ErrNoGroupLeader    = errors.New("has no leader")                // Follows "group N".
	ErrNotGroupLeader   = errors.New("this node doesn't lead group") // Precedes the group's number.
)

// These errors refuse a node that wants to join.
var (
	// ErrNotAway means that the node to be replaced does not count as lost yet.
	ErrNotAway = errors.New("hasn't been away for long enough to be taken for lost")
	// ErrJoining means that the asked node is itself joining a cluster.
	ErrJoining = errors.New("TRYAGAIN the node is joining others at the moment")
	// ErrOtherCluster means that the asked node is no longer in the expected cluster.
	ErrOtherCluster = errors.New("another cluster answers")
	// ErrClusterHasKeys means that a cluster cannot be dissolved to merge with another.
	ErrClusterHasKeys = errors.New("its cluster has keys")
	// ErrIneligible means that a retry cannot succeed: the node's slots are taken, it was removed, or
	// its feature level does not fit. It is never sent itself, but matches those refusals.
	ErrIneligible = errors.New("the node cannot join this cluster")
)
