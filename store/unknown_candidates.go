package store

import (
	"strconv"

	"github.com/hashicorp/raft"
)

// hashicorp/raft refuses to vote for a candidate that is not a voter in the local configuration.
// But a replica that was offline during a membership change does not know the new members. If it
// and a new member were the only two of three replicas running, no leader could be elected.
//
// In Raft, a voter considers only the candidate's log (thesis, section 4.1). That is safe because
// consecutive configurations differ by one voter. This file therefore presents an unknown candidate
// to the library as a known voter if its log is ahead of the local one. Any other unknown candidate
// cannot have a newer configuration, so it must have been removed.

// balloted is a transport that passes vote requests to a hook before the library receives them.
type balloted interface {
	SetBallots(func(request any))
}

// Ballots returns a hook that rewrites vote and pre-vote requests, so that r considers candidates
// that it does not know yet.
func Ballots(r *raft.Raft) func(request any) {
	return func(request any) {
		var head *raft.RPCHeader
		var term, index uint64
		switch q := request.(type) {
		case *raft.RequestVoteRequest:
			head, term, index = &q.RPCHeader, q.LastLogTerm, q.LastLogIndex
		case *raft.RequestPreVoteRequest:
			head, term, index = &q.RPCHeader, q.LastLogTerm, q.LastLogIndex
		default:
			return
		}
		known := raft.ServerID("")
		for _, s := range r.GetConfiguration().Configuration().Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			if known = s.ID; s.ID == raft.ServerID(head.ID) {
				return
			}
		}
		// The library reports the term of its last entry nowhere else.
		stats := r.Stats()
		number := func(name string) uint64 {
			n, _ := strconv.ParseUint(stats[name], 10, 64) // The library always formats a valid number.
			return n
		}
		lastTerm := max(number("last_log_term"), number("last_snapshot_term"))
		if known != "" && (term > lastTerm || term == lastTerm && index > r.LastIndex()) {
			head.ID = []byte(known) // The library uses the ID only to check membership.
		}
	}
}
