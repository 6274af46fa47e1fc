package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/raftaccess"
	"github.com/quorate/quorate/store/wal"
)

// This file bounds the memory of entries that wait to be applied. The Raft library queues thousands
// of committed entries for the state machine, whatever their size. At a restart, that is often the
// whole log, beside the data. Entries that are far ahead therefore wait in that queue without their
// content, which is read in their turn. The library deletes only entries that a snapshot covers,
// after the queue has passed them.
//
// Delaying the reads instead would block the library's main loop, and with it elections.

// backlogBytes is roughly how much content may wait in the queue.
const backlogBytes = 1 << 20

// heldBacklogs multiplies backlogBytes for entries that are still in memory, unless memory is
// short. Reading them from the disk again would slow down a replica that is already behind.
const heldBacklogs = 8

// omitted is the Extensions of an entry that waits without its content.
const omitted = "content omitted"

// backlogLog is the library's view of the log.
type backlogLog struct{ endTrackingLog }

// GetLog implements raft.LogStore. For a follower, the library needs to know only whether an entry
// exists, because the flow reads it (flow.go).
func (b backlogLog) GetLog(index uint64, l *raft.Log) error {
	ahead := int64(index - min(index, b.r.begin.applied.Load()+1))
	if held := b.r.logs.inMemory(index, l); held && headroom.Ample() {
		if ahead*int64(len(l.Data)) <= heldBacklogs*knob.ApplyBacklog.Of64(backlogBytes) || !raftaccess.ReadsForApply() {
			return nil
		}
	} else if !held && raftaccess.ReadsForFollower() {
		first, err := b.r.files.Log.FirstIndex()
		if *l = (raft.Log{Index: index}); err == nil && (first == 0 || index < first) {
			err = raft.ErrLogNotFound
		}
		return err
	}
	// Only shards omit content. A witness (a voter without data in memory) compacts its log itself,
	// so an entry could be gone before its turn.
	_, shard := b.r.opt.FSM.(groupFSM)
	var err error
	if shard && ahead > 0 && raftaccess.ReadsForApply() {
		err = b.readUpTo(knob.ApplyBacklog.Of64(backlogBytes)/ahead, index, l)
	} else {
		err = b.endTrackingLog.GetLog(index, l)
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) && raftaccess.ReadsForApply() { // The library would panic.
		b.r.lacksEntry(index, err)
		*l, err = raft.Log{Index: index, Type: raft.LogNoop}, nil
	}
	return err
}

// readUpTo reads an entry, but omits the content of a command that has more than largest bytes.
func (b backlogLog) readUpTo(largest int64, index uint64, l *raft.Log) error {
	file, ok := b.r.opt.Files.Log.(*wal.Log)
	if !ok || file.Bytes(index, index) <= largest || file.GetHeader(index, l) != nil || l.Type != raft.LogCommand {
		if err := b.endTrackingLog.GetLog(index, l); err != nil || l.Type != raft.LogCommand || int64(len(l.Data)) <= largest {
			return err
		}
		headroom.Collect(0)
	}
	l.Data, l.Extensions = nil, []byte(omitted)
	return nil
}

// withContent returns an entry of the queue as it is in the log. The result is valid until the next call.
func (r *Replica) withContent(l *raft.Log) *raft.Log {
	if string(l.Extensions) != omitted {
		r.content = nil
		return l
	}
	whole := new(raft.Log)
	file, ok := r.opt.Files.Log.(*wal.Log)
	if r.logs.cached(l.Index, whole) || ok && file.GetInto(l.Index, whole, r.contentBuffer) == nil {
		return whole
	}
	if err := r.logs.GetLog(l.Index, whole); err != nil {
		r.lacksEntry(l.Index, err)
	}
	return whole
}

// lacksEntry ends the process, because an entry that must be applied cannot be read.
func (r *Replica) lacksEntry(index uint64, err error) {
	r.gap.Store(true)
	err = fmt.Errorf("cannot read committed entry %d: %w; %w", index, err, errNoIntactCopy)
	if r.opt.Disk == nil {
		panic(err)
	}
	r.opt.Disk.fatal(err)
}

func (r *Replica) contentBuffer(size int) []byte {
	buf := slices.Grow(r.content, size)
	if size <= 2*backlogBytes {
		r.content = buf
	}
	return buf[:size]
}
