package store

import (
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/raftaccess"
	"github.com/quorate/quorate/slots"
)

// Heartbeats returns the function by which a transport hands Raft a
// heartbeat without waiting for its main loop, which may be busy with the disk.
// It returns the last index of the log, and false for what must take its turn in the main
// loop: whatever doesn't come from the leader that this follower knows, in the
// current term. It changes nothing but the time of last contact: at worst
// a candidate of a newer term has heard from the old leader. Safe for concurrent use.
func Heartbeats(r *raft.Raft) func(term uint64, leader raft.ServerID) (last uint64, ok bool) {
	return func(term uint64, leader raft.ServerID) (uint64, bool) {
		if r.CurrentTerm() != term || r.State() != raft.Follower {
			return 0, false
		}
		// Heartbeats of many groups in one message name the node alone. In one term it has no two replicas that lead.
		if _, known := r.LeaderWithID(); leader == "" || known != leader && slots.NodeOf(string(known)) != string(leader) {
			return 0, false
		}
		raftaccess.SetLastContact(r)
		return r.LastIndex(), true
	}
}
