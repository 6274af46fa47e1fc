package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
)

// A new leader may serve once it has applied everything that earlier leaders committed. The Raft
// library starts each term with a no-op entry, whose commit also commits all earlier entries.
// Waiting with raft.Barrier would cost a second entry, with its syncs and messages, while clients
// wait. The replica therefore watches the no-op entry, and uses a barrier only if that is
// inconclusive.

// beginning tracks a new leader's progress toward serving.
type beginning struct {
	first   atomic.Pointer[raft.Log] // the latest start-of-term entry that this replica has written
	applied atomic.Uint64            // index of the last command applied since startup
}

// beginPoll is the polling interval for the first entry's commit, which the library does not
// signal.
const beginPoll = time.Millisecond / 4

// fewEntries is how far appliedBefore searches backward for the last command.
const fewEntries = 64

// caughtUpInTerm waits until the first entry of this leader's term is committed, and reports
// whether all earlier entries are known to be applied. It stops waiting for the commit after one
// election timeout.
func (r *Replica) caughtUpInTerm(ctx context.Context, term uint64) bool {
	for began := time.Now(); r.leads(term) && time.Since(began) < r.opt.Timeout+2*r.distance(); {
		first := r.begin.first.Load()
		if first != nil && first.Term == term && r.raft.CommitIndex() >= first.Index && r.logs.await(first.Index, r.stop) {
			// The state machine has only just learned of the commit. Give it a fraction of a barrier's time.
			for until := time.Now().Add(time.Since(began) / 4); !r.appliedBefore(first.Index); {
				if time.Now().After(until) || !retry.SleepOrStop(ctx, r.stop, beginPoll) {
					return false
				}
			}
			return true
		}
		if !retry.SleepOrStop(ctx, r.stop, beginPoll) {
			return false
		}
	}
	return false
}

// appliedBefore reports whether the state machine has applied the last command before index. It
// also returns false if that is unknown, for example after starting from a snapshot.
func (r *Replica) appliedBefore(index uint64) bool {
	var l raft.Log
	for i := index - 1; r.begin.applied.Load() < i; i-- {
		if index-i > uint64(knob.FewEntries.Of(fewEntries)) || r.logs.GetLog(i, &l) != nil || l.Type == raft.LogCommand {
			return false
		}
	}
	return true
}
