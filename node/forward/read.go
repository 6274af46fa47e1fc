package forward

import (
	"github.com/quorate/quorate/fsm"
)

// In plain mode, a follower answers reads from its own replica once that has applied all previously
// acknowledged writes (node/internal/routing/follower_reads.go). One request to the primary then
// covers all waiting reads.
//
// The primary still runs reads that need more than the data: those of tracking clients, blocking
// commands, transactions with watched keys, and scripts, which are cached and killed where they
// run. Under an LRU or LFU eviction policy it runs all reads, because it must know which keys are
// in use.

// readHere answers a read-only batch from the local replica. It returns false if the primary must
// run the batch. That also applies to cross-shard transactions (Borrowed), and to another region's
// queries about state that only the primary has (AsksLeader).
func (f *Group) readHere(u *fsm.Unit) bool {
	if u.Borrowed() != nil || u.Waiter != nil || u.Tracked() || u.Scripts() {
		return false
	}
	for i := range u.Ops {
		if u.Ops[i].Watch != nil {
			return false
		}
	}
	if g := f.replica(); g == nil || g.Eviction.UsesAccesses() {
		return false
	}
	return !fsm.AsksLeader(u) && f.fw.n.ReadHere(f.id, u)
}
