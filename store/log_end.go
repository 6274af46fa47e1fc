package store

import (
	"errors"

	"github.com/hashicorp/raft"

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
	return nil
}
