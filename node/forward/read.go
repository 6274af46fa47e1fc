package forward

import (
	"github.com/quorate/quorate/fsm"
)

// Reads in plain mode on several nodes. A node that doesn't lead answers them from its own replica, when that has all that was
// acknowledged before (node/internal/routing/follower_reads.go): the leader is asked once for all that wait, instead of running each command.
//
// The leader still runs what needs more than the data: keys of clients that cache them, blocked commands, watched keys,
// and scripts, which are ended and found again where they ran. Under an LRU or LFU eviction policy it
// runs all reads, because it must know which keys are in use.

// readHere answers a unit that only reads from this node's replica. False: the leader has to run it.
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
