package fsm

import (
	"errors"

	"github.com/quorate/quorate/fsm/keyspace"
)

// An open snapshot keeps overwritten values in memory. A replica cannot refuse a logged write, so
// the snapshot is aborted if the process is about to run out of memory.
//
// Reserving the memory in advance would halve a node's capacity. Making writes wait would let a
// slow reader of the snapshot block the shard.

// ErrSnapshotMemory is the error of a snapshot that was aborted to free memory.
var ErrSnapshotMemory = errors.New("the server has no memory left for the values that changed during " +
	"the snapshot: raise its memory limit, or retry when there are fewer writes")

const (
	// spareInterval is how many bytes a snapshot may retain before it asks Options.Spare again.
	spareInterval = 256 << 10
	// writeRetains is a rough size of what any write retains, apart from the old value.
	writeRetains = 1 << 10
)

// affordsWrite reports whether the snapshot can stay open during a write, and otherwise aborts it.
// The keyspace frees nothing while it is open, even in slots that have been written.
func (s *Snapshot) affordsWrite(w keyspace.Written) bool {
	if !s.isLimited() {
		return true
	}
	retained := writeRetains
	if w.Value != nil {
		retained += min(w.Value.MemUsage(), spareInterval/4) // Large collections are copied in parts.
	} else if w.Entry != nil {
		retained += w.Entry.MemUsage()
	}
	return s.affords(retained, 0) || s.abort()
}

// affordsCopy is like affordsWrite for the copy that v.Part(e) makes of a large string.
func (s *Snapshot) affordsCopy(v *keyspace.SlotView, e *keyspace.Entry) bool {
	if e.Kind() != keyspace.KindString || !e.Large() || !v.Shares(e) {
		return true
	}
	return s.affords(0, e.StrLen()) || s.abort()
}

// abort frees the snapshot's copies during a write. It returns false.
func (s *Snapshot) abort() bool {
	s.dropPending()
	s.m.aborted = append(s.m.aborted, s)
	return false
}

// affords reports whether the snapshot may keep and allocate that many more bytes. Otherwise, it
// sets s.err.
func (s *Snapshot) affords(retained, copied int) bool {
	if s.unchecked += retained + copied; s.unchecked < spareInterval || !s.isLimited() {
		return true
	}
	if s.unchecked = 0; !s.m.spare(int64(copied)) {
		s.err = ErrSnapshotMemory
	}
	return s.err == nil
}

// isLimited reports whether the snapshot can be aborted.
func (s *Snapshot) isLimited() bool {
	return !s.still && s.m.spare != nil && s.m.memoryIsLimited()
}

// detachAborted lets the keyspace free what aborted snapshots have retained. It must run between
// commands.
func (m *Machine) detachAborted() {
	for _, s := range m.aborted {
		s.remove()
	}
	m.aborted = nil
}
