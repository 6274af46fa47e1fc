package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
)

// This file speeds up the election after a leader has failed. If its process exits, the other nodes
// notice immediately: their connections close, and nothing listens at its address. Each node then
// calls Succeed. A timeout (failure_detector.go) would take longer and expire at a different time
// on each replica, and a replica refuses to vote while it still knows a leader.
//
// The election is the usual one, including the pre-vote, and only starts earlier. It therefore
// cannot depose a live leader that a majority can reach.

// ownTransport is a transport that can inject a request into the local Raft instance, as if a peer
// had sent it.
type ownTransport interface {
	Own(request any) (raft.RPCResponse, error)
}

// askAgain is the retry interval for pre-votes. The other voters may notice the leader's failure
// slightly later.
const askAgain = 5 * time.Millisecond

// Succeed handles the confirmed exit of the process of node gone. If that node was the leader, this
// replica forgets it, and campaigns unless another replica does so first. Succeed returns when an
// election has started or a leader is known, or after about one election timeout.
func (r *Replica) Succeed(ctx context.Context, gone string) {
	// Restore the normal timers if the group is quiescent. The node may restart soon, and then needs
	// the commit index.
	r.timers.stir()
	if _, leader := r.raft.LeaderWithID(); slots.NodeOf(string(leader)) == gone {
		r.log.Info("the leader's process has ended", "leader", gone)
		r.succeed(ctx, leader)
	}
}

// forgetLeader makes the Raft library forget the leader of a term, even if that is this replica, by
// injecting a heartbeat without a sender. A heartbeat from a live leader reverses the effect.
func (r *Replica) forgetLeader(own ownTransport, term uint64) bool {
	_, err := own.Own(&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term})
	return err == nil
}

// succeed is like Succeed for any kind of leader failure.
func (r *Replica) succeed(ctx context.Context, leader raft.ServerID) {
	own, ok := r.trans.(ownTransport)
	term := r.raft.CurrentTerm()
	if _, now := r.raft.LeaderWithID(); !ok || now != leader || r.raft.State() != raft.Follower {
		return
	}
	trip := r.majorityRoundTripWithout(leader)
	r.timers.allowFor(r.farthestVoter())
	ctx, cancel := context.WithTimeout(ctx, r.opt.Timeout+6*trip)
	defer cancel()
	if !r.forgetLeader(own, term) {
		return
	}
	voters, rank := r.successors(ctx, leader)
	if rank < 0 {
		return
	}
	// Voters campaign in order of rank, one election's time apart, to avoid a split vote.
	for wait := time.Duration(rank) * (r.opt.Timeout/2 + 2*trip); r.leaderless(term); wait = askAgain {
		if !retry.SleepOrStop(ctx, r.stop, wait) {
			return
		}
		if r.bound() {
			continue // The leader may be alive and rely on its read lease.
		}
		if r.leaderless(term) && r.wouldWin(term, voters, false) && r.leaderless(term) {
			r.log.Info("standing for election", "after", leader)
			// TimeoutNow starts an election immediately, as in a leadership transfer.
			_, _ = own.Own(&raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}})
			return
		}
	}
}

// leaderless reports whether this replica knows no leader and no term after the given one. That includes
// a term that it is still writing, since an election after it would depose that term's winner.
func (r *Replica) leaderless(term uint64) bool {
	_, leader := r.raft.LeaderWithID()
	return leader == "" && r.raft.State() == raft.Follower && r.raft.CurrentTerm() == term && r.stable.next.Load() <= term
}

// successors returns the other voters except gone, and this replica's rank in the order of
// campaigning, or -1 if it is not a voter. Longer logs rank first, because the leader's last entry
// may have reached only some voters, and they refuse candidates without it. Among equal logs, the
// preferred successor ranks first and a witness last, to avoid another leadership transfer. A replica
// that is still applying its log ranks after all others.
func (r *Replica) successors(ctx context.Context, gone raft.ServerID) (others []raft.Server, rank int) {
	votes, before := false, map[raft.ServerID]bool{} // before breaks ties between equal logs.
	self := r.claim(r.id)
	for _, s := range r.members() {
		switch {
		case s.Suffrage != raft.Voter || s.ID == gone:
		case s.ID == r.id:
			votes = true
		default:
			others = append(others, s)
			before[s.ID] = !votes // by the order of members
			if claim := r.claim(s.ID); claim != self {
				before[s.ID] = claim > self
			}
		}
	}
	if !votes {
		return nil, -1
	}
	ctx, cancel := context.WithTimeout(ctx, r.opt.Timeout/4+2*r.majorityRoundTripWithout(gone))
	defer cancel()
	first := make(chan bool, len(others))
	for _, s := range others {
		go func() { // ends with the answer or ctx; waited for below
			st, err := statusOf(ctx, r.trans, s.ID, s.Address, r.opt.Timeout)
			last := r.raft.LastIndex()
			first <- err == nil && (st.LastIndex > last || st.LastIndex == last && before[s.ID])
		}()
	}
	for range others {
		if <-first {
			rank++
		}
	}
	if r.Lag() > catchUpTime { // As the leader, it would first have to apply the log.
		rank += len(others) + 1
	}
	return others, rank
}

// claim returns a member's priority as the next leader. Higher values are preferred.
func (r *Replica) claim(id raft.ServerID) int {
	switch {
	case !r.serves(raft.Server{ID: id}):
		return 0
	case r.opt.Successor != nil && r.opt.Successor(id):
		return 2
	}
	return 1
}

// wouldWin runs a pre-vote, and reports whether a majority would elect this replica. awaitAll makes it
// wait for the other answers too. A voter that is already standing answers only after it has asked for votes.
func (r *Replica) wouldWin(term uint64, others []raft.Server, awaitAll bool) bool {
	var last raft.Log
	index := r.raft.LastIndex()
	if r.logs.GetLog(index, &last) != nil {
		return false // The entry was compacted. Leave the election to the library.
	}
	q := &raft.RequestPreVoteRequest{Term: term + 1, LastLogIndex: index, LastLogTerm: last.Term,
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.id), Addr: r.trans.EncodePeer(r.id, r.trans.LocalAddr())}}
	answers := make(chan bool, len(others))
	for _, s := range others {
		// The goroutine ends with the response or the transport's timeout.
		go func() {
			var a raft.RequestPreVoteResponse
			err := r.votes.RequestPreVote(s.ID, s.Address, q, &a)
			answers <- err == nil && a.Granted
		}()
	}
	_, need := r.voters()
	timeout := time.NewTimer(r.timers.pace(term))
	defer timeout.Stop()
	for range others {
		select {
		case yes := <-answers:
			if yes {
				need--
			}
		case <-timeout.C:
			return false
		case <-r.stop:
			return false
		}
		if need <= 0 && !awaitAll {
			return true
		}
	}
	return need <= 0
}
