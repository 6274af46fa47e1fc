package store

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/raftaccess"
)

// The library queues thousands of committed entries for the state machine, whatever their size. At
// a restart, that is often the whole log, beside the data. Under a memory limit, entries that are
// far ahead therefore wait in that queue without their content, and are read again in their turn.
// The library deletes only entries that a snapshot covers, after the queue has passed them.
//
// Delaying the reads instead would block the library's main loop, and with it elections.

// backlogBytes is roughly how much content may wait in the queue.
const backlogBytes = 1 << 20

// omitted is the Extensions of an entry that waits without its content.
const omitted = "content omitted"

// backlogLog is the library's view of the log.
type backlogLog struct{ endTrackingLog }

// GetLog implements raft.LogStore.
func (b backlogLog) GetLog(index uint64, l *raft.Log) error {
	if err := b.endTrackingLog.GetLog(index, l); err != nil || !headroom.Limited() {
		return err
	}
	if _, shard := b.r.opt.FSM.(groupFSM); !shard { // A witness deletes entries itself.
		return nil
	}
	ahead := index - min(index, b.r.begin.applied.Load()+1)
	if l.Type == raft.LogCommand && ahead*uint64(len(l.Data)) > backlogBytes && raftaccess.ReadsForApply() {
		headroom.Collect(0)
		l.Data, l.Extensions = nil, []byte(omitted)
	}
	return nil
}

// withContent returns an entry of the queue as it is in the log.
func (r *Replica) withContent(l *raft.Log) *raft.Log {
	if string(l.Extensions) != omitted {
		return l
	}
	whole := new(raft.Log)
	if err := r.logs.GetLog(l.Index, whole); err != nil {
		panic(fmt.Errorf("cannot read committed entry %d: %w", l.Index, err)) // As in the library.
	}
	return whole
}
