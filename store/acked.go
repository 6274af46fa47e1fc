package store

import (
	"time"

	"github.com/hashicorp/raft"
)

// askedWithin is the round trip from which Acked relies on a replica's flow instead of asking it.
const askedWithin = 10 * time.Millisecond

// Acked asks the other replicas of the group, learners included, how far they
// are and returns how many have applied the entry at index, which they therefore
// have on stable storage. Those that don't answer in time don't count.
//
// It does not wait for a distant replica, which would delay the count of the near ones. A later call
// finds that replica's answer.
func (r *Replica) Acked(index uint64) int {
	flows := map[raft.ServerID]*flow{}
	r.eachFlow(func(f *flow) { flows[f.id] = f })
	members := r.members()
	answers, asked, n := make(chan bool, len(members)), 0, 0
	for _, s := range members {
		switch f := flows[s.ID]; {
		case s.ID == r.id || !r.serves(s):
		case f == nil || r.distanceTo(s.ID, s.Address) < askedWithin:
			asked++
			r.trans.AskStatus(s.ID, s.Address, r.opt.Timeout, func(st Status, err error) {
				answers <- err == nil && st.Applied >= index
			})
		case f.committed.Load() < index:
			f.reportCommit(index)
		case !f.failed.Load():
			n++
		}
	}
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
	return n
}
