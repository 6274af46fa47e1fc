package raftaccess

import (
	_ "unsafe" // for go:linkname

	"github.com/hashicorp/raft"
)

// SetLastContact records that a follower has just heard from its leader, and changes nothing else.
// It is safe for concurrent use.
//
// Heartbeats must bypass the library's main loop, which may be waiting for the disk. The library's
// own fast path can change the role and term concurrently with that loop (hashicorp/raft issue
// 695). Checking both first does not help, because the loop may start an election after the check.
//
//go:linkname SetLastContact github.com/hashicorp/raft.(*Raft).setLastContact
func SetLastContact(*raft.Raft)

// LatestConfiguration returns the latest membership, whether or not it is committed. The caller
// must not modify it. It is safe for concurrent use.
//
// Every read needs the membership. The public GetConfiguration allocates a future and a channel,
// which accounts for a twelfth of the cost of a read on a single node.
//
//go:linkname LatestConfiguration github.com/hashicorp/raft.(*Raft).getLatestConfiguration
func LatestConfiguration(*raft.Raft) raft.Configuration

// SetTransferInProgress sets or clears the flag that makes a leader refuse entries during a
// leadership transfer. It is safe for concurrent use.
//
// The library clears the flag only when the target answers. That may be long after the transfer has
// failed or this node has been elected again, or never (hashicorp/raft issue 696). Accepting
// entries earlier is safe: at worst, the target loses its election.
//
//go:linkname SetTransferInProgress github.com/hashicorp/raft.(*Raft).setLeadershipTransferInProgress
func SetTransferInProgress(*raft.Raft, bool)
