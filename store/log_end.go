package store

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/raftaccess"
)

// endTrackingLog corrects the Raft library's cached last entry when that entry is deleted.
//
// The library updates its cache only when it appends. After it has installed a snapshot, or has
// deleted a conflicting tail and found no space for the replacement, it would vote and answer by
// entries that it no longer has. It would also refuse every request that overlaps them.
type endTrackingLog struct {
	*overlapLog
	r *Replica
}

// DeleteRange implements raft.LogStore.
func (l endTrackingLog) DeleteRange(first, last uint64) error {
	if last = l.r.deletable(last); last < first { // A leader deletes entries only to compact its log.
		return nil
	}
	oldest, err := l.FirstIndex()
	if err != nil {
		return err
	}
	var previous raft.Log
	if err := l.GetLog(first-1, &previous); errors.Is(err, raft.ErrLogNotFound) {
		previous = raft.Log{}
	} else if err != nil {
		return err
	}
	if err := l.overlapLog.DeleteRange(first, last); err != nil {
		return err
	}
	raftaccess.FieldsOf(l.r.raft).ForgetEntries(first, last, previous.Term)
	if shard, ok := l.r.opt.FSM.(groupFSM); ok && 0 < oldest && oldest < first && first <= l.r.raft.AppliedIndex() {
		shard.g.contradicted(first)
	}
	return nil
}

// contradicted stops a replica whose leader has replaced an applied entry. That happens if the voters have
// lost writes, as after "quorate log repair". The library would skip the new entries up to its old position.
func (g *Group) contradicted(index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable == nil {
		g.log.Error("the primary lacks committed entries that this replica has applied", "first", index)
		g.stopApplying(&fsm.DivergedError{Index: index, After: index - 1})
	}
}
