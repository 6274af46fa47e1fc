package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
)

// When the process of a leader ends, the systems of the others know it at once: their connections break, and nobody
// listens at its address any more. By the silence that follows it would be noticed only after many seconds (failure_detector.go),
// by each replica in its own time, and a replica that hasn't noticed yet refuses the others its vote. So whoever has seen the
// process end notifies its replica by Succeed. What then happens is the library's election with its question before it, only
// sooner: a leader that lives is safe as long as a majority can reach it.

// ownTransport is a transport that can hand this node's own Raft a request, as if another node had sent it.
type ownTransport interface {
	Own(request any) (raft.RPCResponse, error)
}

// askAgain is the pause between two questions whether the others would vote for this replica. They may see a moment
// later that the leader is gone.
const askAgain = 5 * time.Millisecond

// Succeed is to be called when the process of a node has certainly ended. If it led the group, this replica forgets
// that, and stands for election unless another one does first. It returns when there is a leader, or the library begins an
// election by itself.
func (r *Replica) Succeed(ctx context.Context, gone string) {
	r.timers.stir() // it may be back in a moment, and then has to hear what is committed
	if _, leader := r.raft.LeaderWithID(); slots.NodeOf(string(leader)) == gone {
		r.log.Info("the leader's process has ended", "leader", gone)
		r.succeed(ctx, leader)
	}
}

// forgetLeader has the main loop forget the leader of a term, also if that is this replica: by a heartbeat from nobody. One of the
// leader, should it live, takes that back.
func (r *Replica) forgetLeader(own ownTransport, term uint64) bool {
	_, err := own.Own(&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term})
	return err == nil
}

// succeed is Succeed for a leader that is gone, for whatever reason.
func (r *Replica) succeed(ctx context.Context, leader raft.ServerID) {
	own, ok := r.trans.(ownTransport)
	term := r.raft.CurrentTerm()
	if _, now := r.raft.LeaderWithID(); !ok || now != leader || r.raft.State() != raft.Follower {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.opt.Timeout+6*r.distance())
	defer cancel()
	if !r.forgetLeader(own, term) {
		return
	}
	voters, place := r.successors(ctx, leader)
	if place < 0 {
		return
	}
	// One after the other, or the votes would be split. Each has time for an election.
	for wait := time.Duration(place) * (r.opt.Timeout/2 + 2*r.distance()); r.leaderless(term); wait = askAgain {
		if !retry.SleepOrStop(ctx, r.stop, wait) {
			return
		}
		if r.bound() {
			continue // a leader that lives may count on it
		}
		if r.leaderless(term) && r.wouldWin(term, voters) && r.leaderless(term) {
			r.log.Info("standing for election", "after", leader)
			// What a leader says to its successor.
			_, _ = own.Own(&raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}})
			return
		}
	}
}

// leaderless reports whether this replica knows no leader and no term after the given one.
func (r *Replica) leaderless(term uint64) bool {
	_, leader := r.raft.LeaderWithID()
	return leader == "" && r.raft.State() == raft.Follower && r.raft.CurrentTerm() == term
}

// successors returns the other voters without the leader that is gone, and this replica's place among all of them; -1: it
// doesn't vote. Who has more of the log comes first, as the others couldn't vote for somebody else: the leader's last entry
// may have reached only some. Of those that have the same a witness comes last, and before others who ought to lead then: from
// anybody else the leadership would move once more.
func (r *Replica) successors(ctx context.Context, gone raft.ServerID) (others []raft.Server, place int) {
	votes, before := false, map[raft.ServerID]bool{} // where both have the same of the log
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
	ctx, cancel := context.WithTimeout(ctx, r.opt.Timeout/4+r.distance())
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
			place++
		}
	}
	return others, place
}

// claim is how much a member ought to lead after the leader that is gone.
func (r *Replica) claim(id raft.ServerID) int {
	switch {
	case !r.serves(raft.Server{ID: id}):
		return 0
	case r.opt.Successor != nil && r.opt.Successor(id):
		return 2
	}
	return 1
}

// wouldWin asks the others whether they would vote for this replica, as the library does before an election.
func (r *Replica) wouldWin(term uint64, others []raft.Server) bool {
	var last raft.Log
	index := r.raft.LastIndex()
	if r.logs.GetLog(index, &last) != nil {
		return false // it is in a snapshot: the library's own election has to do
	}
	q := &raft.RequestPreVoteRequest{Term: term + 1, LastLogIndex: index, LastLogTerm: last.Term,
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.id), Addr: r.trans.EncodePeer(r.id, r.trans.LocalAddr())}}
	answers := make(chan bool, len(others))
	for _, s := range others {
		// Ends with the answer, or the transport's limit for it.
		go func() {
			var a raft.RequestPreVoteResponse
			err := r.votes.RequestPreVote(s.ID, s.Address, q, &a)
			answers <- err == nil && a.Granted
		}()
	}
	_, need := r.voters()
	timeout := time.NewTimer(r.opt.Timeout)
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
		if need <= 0 {
			return true
		}
	}
	return false
}
