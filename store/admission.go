package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
)

// Whether a write may run is asked in these places, on its way from the client into the state. Each knows what those before it couldn't: time
// has passed, others have come in between, or it is the first that sees the very state on which the write will run.
//
//	asked by                  refuses                                                    why there
//	transport/admission.go    what Redis refuses                                         the client hears the reason that Redis would give
//	Group.Do                  whose client has gone while slots were on the move        who has kept a unit waiting asks
//	Group.mayWrite            all where another replica leads or a state is loaded       before anybody tries it as a read, or has it wait
//	Group.mayQueue            what nodes don't know yet, or there is no room for         once it is in the log no replica can refuse it
//	Eviction.refused          what will certainly lack memory                            it needs no place in the log
//	Group.affords             a step for which the process has no memory                 likewise
//	queue.push                all while the queue is full and stalled                    only the queue knows
//	Snapshots.dropTooLate     what there is no room for by now                           others have taken it in the meantime
//	Participant.admit         who waits too long for lent keys, or has lost the leader   only what comes next knows whose turn it is
//	dropAbandoned             whose client has gone                                      the last moment at which nothing has happened
//	fsm/apply.go              commands for slots that the group has given away           entries in front of it may do that
//	fsm/apply.go, again       what lacks memory, replicas or a saved file                steps in front may free some; Group.preface says so in the
//	                                                                                     entry, so that all replicas do the same
//
// Transactions over several groups take the same way from Participant.run on, which has reasons of its own.

// mayWrite returns why clients' writes can't run here at all.
func (g *Group) mayWrite(u *fsm.Unit) error {
	if g.Serving() == 0 {
		return ErrNotLeader
	}
	if g.Startup.Following().Loading() && !u.Ops[0].Internal() {
		return ErrLoading
	}
	return nil
}

// mayQueue returns how many bytes a unit takes in an entry, or why it can't be in one.
func (g *Group) mayQueue(u *fsm.Unit) (size int64, err error) {
	if err := u.CheckLevel(g.opt.Level()); err != nil {
		return 0, err
	}
	if g.Snapshots.noSpaceFor(u) {
		return 0, ErrNoSpace
	}
	if size = int64(unitBytes(u)); size > maxUnitBytes {
		return 0, ErrTooLarge
	}
	return size, nil
}

// maxUnitBytes bounds what one unit adds to an entry: above it the entry would
// not fit into a frame between nodes (docs/divergence.md: Redis takes commands
// of up to 512 MiB an argument).
const maxUnitBytes = 128 << 20

// unitBytes is about what a unit takes in an entry.
func unitBytes(u *fsm.Unit) int {
	n := 64
	for i := range u.Ops {
		n += opBytes(&u.Ops[i])
	}
	return n
}

func opBytes(o *fsm.Op) (n int) {
	for _, a := range o.Args {
		n += len(a) + 16
	}
	for i := range o.Tx {
		n += opBytes(&o.Tx[i])
	}
	if o.Borrowed != nil {
		for i := range o.Borrowed.Loans {
			for _, k := range o.Borrowed.Loans[i].Keys {
				n += len(k.Key) + len(k.Value) + 96
			}
		}
	}
	return n + 32
}

// dropTooLate refuses those for which there is no room any more: others may have
// taken it while they were in the queue.
func (sn *Snapshots) dropTooLate(reqs []*request) []*request {
	kept := reqs[:0]
	for _, q := range reqs {
		if !q.always() && sn.noSpaceFor(q.unit) {
			q.answer(ErrNoSpace)
		} else {
			kept = append(kept, q)
		}
	}
	return kept
}

// slowEntry is how long the last entry must have taken for clients to have given up meanwhile.
const slowEntry = 100 * time.Millisecond

// dropAbandoned answers the requests whose clients have closed their connections while they waited, for the last entry, which took so
// long, or for lent keys. To ask takes a system call, so it isn't done where nobody can have waited for long.
func dropAbandoned(reqs []*request, took time.Duration) []*request {
	if len(reqs) == 0 || took < slowEntry && !reqs[0].delayed && reqs[0].number == 0 && reqs[len(reqs)-1].number == 0 {
		return reqs
	}
	kept := make([]*request, 0, len(reqs)) // others may have the array
	for _, q := range reqs {
		if q.from == 0 && q.unit.Abandoned != nil && q.unit.Abandoned() {
			q.answer(ErrAbandoned)
		} else {
			kept = append(kept, q)
		}
	}
	return kept
}
