package store

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
)

// Acked asks the other replicas of the group, learners included, how far they
// are and returns how many have applied the entry at index, which they therefore
// have on stable storage. Those that don't answer in time don't count.
func (r *Replica) Acked(index uint64) int {
	flows := map[raft.ServerID]*flow{}
	r.eachFlow(func(f *flow) { flows[f.id] = f })
	members := r.members()
	answers, asked := make(chan bool, len(members)), 0
	// A distant replica would need two questions, because the first one overtakes the commit index.
	var distant []*flow
	var longest time.Duration
	for _, s := range members {
		if s.ID == r.id || !r.serves(s) {
			continue
		}
		if f, trip := flows[s.ID], r.distanceTo(s.ID, s.Address); f != nil && trip >= askedWithin {
			f.reportCommit(index)
			distant, longest = append(distant, f), max(longest, trip)
			continue
		}
		asked++
		r.trans.AskStatus(s.ID, s.Address, r.opt.Timeout, func(st Status, err error) {
			answers <- err == nil && st.Applied >= index
		})
	}
	deadline, n := time.Now().Add(max(r.opt.Timeout, 2*longest)), 0
	for range asked {
		select {
		case has := <-answers:
			if has {
				n++
			}
		case <-r.stop:
			return n
		}
	}
	pending := func(f *flow) bool { return f.committed.Load() < index && !f.failed.Load() }
	for slices.ContainsFunc(distant, pending) && time.Now().Before(deadline) &&
		retry.SleepOrStop(context.Background(), r.stop, time.Millisecond) {
	}
	for _, f := range distant {
		if f.committed.Load() >= index && !f.failed.Load() {
			n++
		}
	}
	return n
}

// askedWithin is the round trip from which Acked waits for a flow instead of asking.
const askedWithin = 10 * time.Millisecond
