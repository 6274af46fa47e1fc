package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// A replica that restarts waits one to two election timeouts for a leader before the Raft library
// starts an election. After a restart of all nodes there is no leader to wait for, and the wait
// occurs twice in a row, because a node opens its shards only after the control group has a leader.
//
// A restarted replica therefore campaigns as soon as a majority of the voters is reachable. Raft's
// safety does not depend on when an election starts, and the usual guards still apply: voters that
// know a leader refuse the pre-vote, and a replica that is bound by a read lease promise or is
// recovering its log neither requests nor grants votes.

// longestProbePause is the longest pause between two attempts to reach the other voters.
const longestProbePause = 20 * time.Millisecond

// campaignAfterRestart makes one attempt to become leader, if this replica is the best candidate
// among the reachable voters. It gives up after one election timeout, when the library takes over.
func (r *Replica) campaignAfterRestart(own ownTransport) {
	defer r.wg.Done()
	term := r.raft.CurrentTerm()
	// In term 1 the group is being founded. A sole voter is started by its node. A witness, which
	// has no data to serve, should not lead.
	if others, _ := r.voters(); term <= 1 || len(others) == 0 || !r.serves(raft.Server{ID: r.id}) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.timers.pace(term))
	defer cancel()
	go func() { // ends with ctx
		select {
		case <-r.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	majority, all := r.awaitVoters(ctx, term)
	if !majority {
		return
	}
	voters, rank := r.successors(ctx, "")
	if rank != 0 || ctx.Err() != nil || !r.leaderless(term) || !r.wouldWin(term, voters, all) {
		return
	}
	// Another candidate's request for a vote may be just behind its answer.
	if retry.SleepOrStop(context.Background(), r.stop, askAgain) && r.leaderless(term) {
		r.log.Info("standing for election after a restart")
		_, _ = own.Own(&raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}) // fails only when closing
	}
}

// expectElection is a filter for raft.NewObserver that rejects every observation. If a restarted replica
// gets a pre-vote request before it has known a leader, it stores the next term while the candidate does.
// On a slow disk, the election then waits for one write instead of two.
//
// Other replicas do not, because an election that never follows would depose the leader at their next start.
func (r *Replica) expectElection(o *raft.Observation) bool {
	q, ok := o.Data.(raft.RequestPreVoteRequest)
	if term := r.timers.first; ok && term > 1 && q.Term == term+1 && r.timers.led.Load() == 0 && r.leaderless(term) {
		r.stable.storeAhead(q.Term, &r.wg)
	}
	return false
}

// awaitVoters waits until a majority of the voters is reachable. If some are still missing, it
// waits one more pause for them, since one of them may be the preferred leader. It gives up if
// a leader or a later term appears, or ctx ends.
func (r *Replica) awaitVoters(ctx context.Context, term uint64) (majority, all bool) {
	backoff := retry.Backoff{Min: askAgain, Max: longestProbePause}
	for r.leaderless(term) {
		others, need := r.voters()
		answers := make(chan bool, len(others))
		for _, s := range others {
			go func() { // ends with the answer or ctx; waited for below
				_, err := statusOf(ctx, r.trans, s.ID, s.Address, r.opt.Timeout/4)
				answers <- err == nil
			}()
		}
		reached := 0
		for range others {
			if <-answers {
				reached++
			}
		}
		switch {
		case reached == len(others):
			return true, true
		case reached >= need:
			return retry.Sleep(ctx, longestProbePause), false
		case !backoff.Sleep(ctx):
			return false, false
		}
	}
	return false, false
}
