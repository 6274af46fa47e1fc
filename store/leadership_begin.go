package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
)

// A new leader serves when everything that earlier leaders have committed is applied here. The library writes an entry at
// the beginning of its term, and what is before that is committed with it. To ask the library by a barrier takes one more entry
// behind the first, with its syncs and messages, while clients wait. So this replica looks by itself, and asks only if it
// can't find out.

// beginning is how far a new leader is.
type beginning struct {
	first   atomic.Pointer[raft.Log] // the newest entry with which a term began that was written here
	applied atomic.Uint64            // index of the last command that the state machine has run since the start
}

// beginPoll is the pause between two looks whether the first entry is committed. The library doesn't report it.
const beginPoll = time.Millisecond / 4

// fewEntries is among how many entries the last command is looked for.
const fewEntries = 64

// caughtUpInTerm waits until the first entry of this leader's term is committed, and reports whether everything before it
// is certainly applied. It doesn't wait for longer than a barrier would need, should something else be wrong.
func (r *Replica) caughtUpInTerm(ctx context.Context, term uint64) bool {
	for deadline := time.Now().Add(r.opt.Timeout); r.leads(term) && time.Now().Before(deadline); {
		first := r.begin.first.Load()
		if first != nil && first.Term == term && r.raft.CommitIndex() >= first.Index && r.logs.await(first.Index, r.stop) {
			// The state machine may have learned of the commit at this very moment.
			return r.appliedBefore(first.Index) || retry.SleepOrStop(ctx, r.stop, beginPoll) && r.appliedBefore(first.Index)
		}
		if !retry.SleepOrStop(ctx, r.stop, beginPoll) {
			return false
		}
	}
	return false
}

// appliedBefore reports whether the state machine has run the last command before an index. False also says that this
// can't be seen, as after a start from a snapshot.
func (r *Replica) appliedBefore(index uint64) bool {
	var l raft.Log
	for i := index - 1; r.begin.applied.Load() < i; i-- {
		if index-i > uint64(knob.FewEntries.Of(fewEntries)) || r.logs.GetLog(i, &l) != nil || l.Type == raft.LogCommand {
			return false
		}
	}
	return true
}
