package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
)

// A write passes the following admission checks on its way from the client to the state machine.
// Each check knows something that the earlier ones could not: time has passed, other writes have
// intervened, or it is the first to see the exact state on which the write will run.
//
//  1. transport/admission.go refuses what Redis refuses, with the error that Redis would return.
//  2. Group.Do drops a batch whose client disconnected while Do delayed it, for example during a
//     slot migration.
//  3. Group.mayWrite refuses writes on a follower and during loading, before they are tried as
//     reads or can block.
//  4. Group.mayQueue refuses a batch that needs a higher feature level, lacks disk space or is too
//     large, because no replica can refuse it once it is in the log.
//  5. Eviction.refused keeps commands that will certainly exceed maxmemory out of the log.
//  6. Group.affords does the same for operations for which the process lacks memory.
//  7. queue.push refuses requests while the queue is full and stalled.
//  8. Snapshots.dropTooLate checks the disk space again, which other writes may have used up.
//  9. Participant.admit, which orders the requests for locked keys, refuses those that time out or
//     are still waiting when the leadership is lost.
//  10. dropAbandoned drops the requests of disconnected clients, just before they would take
//     effect.
//  11. fsm/apply.go refuses commands for slots that an earlier entry has handed to another shard.
//  12. fsm/apply.go also refuses commands for lack of memory (which earlier operations may free),
//     of replicas, or of a saved RDB file. Group.preface records these restrictions in the entry,
//     so that all replicas decide alike.
//
// Cross-shard transactions join this path at Participant.run, which has further checks.

// mayWrite returns an error if this replica accepts no client writes at present.
func (g *Group) mayWrite(u *fsm.Unit) error {
	if g.Serving() == 0 {
		return ErrNotLeader
	}
	if g.Startup.Following().Loading() && !u.Ops[0].Internal() {
		return ErrLoading
	}
	return nil
}

// mayQueue returns the size of a batch in an entry, or an error if it must not enter the log.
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

// maxUnitBytes limits what one batch adds to an entry, so that the entry fits into a frame of the
// peer protocol. Redis accepts up to 512 MiB per argument; see docs/divergence.md.
const maxUnitBytes = 128 << 20

// unitBytes estimates the size of a batch in an entry.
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

// dropTooLate refuses the requests for which disk space ran out while they were queued, and returns
// the others. It keeps those that bypass all limits (Participant.always).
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

// slowEntry is the commit time from which queued clients may have timed out and disconnected.
const slowEntry = 100 * time.Millisecond

// dropAbandoned refuses the requests whose clients have disconnected, and returns the others. took
// is the duration of the previous entry. Checking a connection costs a system call, so the check
// runs only after a slow entry, or if requests may have waited for a backlog or a key lock.
func dropAbandoned(reqs []*request, took time.Duration) []*request {
	if len(reqs) == 0 || took < slowEntry && !reqs[0].delayed && reqs[0].number == 0 && reqs[len(reqs)-1].number == 0 {
		return reqs
	}
	kept := make([]*request, 0, len(reqs)) // The array of reqs may be shared.
	for _, q := range reqs {
		// A batch must finish if earlier entries have run a part of it (from > 0).
		if q.from == 0 && q.unit.Abandoned != nil && q.unit.Abandoned() {
			q.answer(ErrAbandoned)
		} else {
			kept = append(kept, q)
		}
	}
	return kept
}
