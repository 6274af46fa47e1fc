package store

import (
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
	"github.com/quorate/quorate/slots"
)

// Heartbeats returns a function with which a transport delivers heartbeats without waiting for
// Raft's main loop, which may be waiting for the disk. The function accepts only heartbeats from
// this follower's known leader in the current term, and returns the last log index. If it returns
// false, the message must go through the main loop.
//
// It changes only the time of last contact, so at worst a candidate in a newer term records contact
// with the old leader. It is safe for concurrent use.
func Heartbeats(r *raft.Raft) func(term uint64, leader raft.ServerID) (last uint64, ok bool) {
	return func(term uint64, leader raft.ServerID) (uint64, bool) {
		if r.CurrentTerm() != term || r.State() != raft.Follower {
			return 0, false
		}
		// A message with the heartbeats of many groups names only the node. That is enough, because
		// a group has at most one leader per term.
		if _, known := r.LeaderWithID(); leader == "" || known != leader && slots.NodeOf(string(known)) != string(leader) {
			return 0, false
		}
		raftaccess.SetLastContact(r)
		return r.LastIndex(), true
	}
}
