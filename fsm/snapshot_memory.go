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
	// writeRetains is a rough size of what any write retains, apart from the old value.
	writeRetains = 1 << 10
	// argumentCopies bounds what one argument makes a command copy of a large value that is shared
	// in parts. An item of a Bloom filter, for example, changes one page for each hash function.
	argumentCopies = 128 << 10
	// allowanceShare divides the spare memory, because other shards use it too.
	allowanceShare = 16
)

// snapshotMemory is the part of a Snapshot that limits its memory.
type snapshotMemory struct {
	err       error
	allowance int64  // The bytes that it may take before it asks Options.Spare again.
	askedAt   uint64 // The log index for which that holds.

	borrowed map[*byte]struct{} // The data of large strings that are written without a copy.
	tooLarge int                // The smallest string whose copy did not fit, or zero.
}

// isLimited reports whether the snapshot must ask for memory.
func (s *Snapshot) isLimited() bool { return s.m.spare != nil && s.m.memoryIsLimited() }

// affords reports whether the snapshot may take that many more bytes.
func (s *Snapshot) affords(bytes int) bool {
	if s.allowance -= int64(bytes); s.allowance >= 0 && s.askedAt == s.m.index || !s.isLimited() {
		return true
	}
	left := s.m.spare(int64(bytes))
	s.allowance, s.askedAt = left/allowanceShare, s.m.index
	return left >= 0
}

// affordsWrite reports whether the snapshot can stay open during a write. view is nil if it no
// longer needs the slot. Even then, the keyspace frees nothing until the snapshot ends.
func (s *Snapshot) affordsWrite(view *keyspace.SlotView, w keyspace.Written) bool {
	if !s.isLimited() && len(s.borrowed) == 0 {
		return true
	}
	bytes := writeRetains
	switch e := w.Value; {
	case e == nil && w.Entry != nil:
		s.allowance -= int64(w.Entry.MemUsage()) // It is allocated already, but is not freed.
	case e == nil:
	case !e.Large():
		bytes += e.MemUsage()
	case e.Kind() != keyspace.KindString:
		bytes += int(min(int64(e.MemUsage()), int64(s.m.writeArgs)*argumentCopies))
	default:
		if _, borrowed := s.borrowed[dataOf(e)]; borrowed {
			return false
		}
		if view != nil && view.Shares(e) {
			bytes += e.StrLen()
		}
	}
	return s.affords(bytes)
}

// borrow returns nil if the walk can copy a large value. Otherwise, it returns the string's key in
// s.borrowed. The walk must then write it uncompressed, and hold the lock while it reads it.
func (s *Snapshot) borrow(e *keyspace.Entry) *byte {
	if s.still || e.Kind() != keyspace.KindString {
		return nil
	}
	if size := e.StrLen(); s.tooLarge == 0 || size < s.tooLarge {
		copies := 1
		if !s.walker.Uncompressed {
			copies += 2 // The output buffer grows.
		}
		if s.affords(copies * size) {
			return nil
		}
		s.tooLarge = size // Each refusal costs a garbage collection.
	}
	if s.borrowed == nil {
		s.borrowed = map[*byte]struct{}{}
	}
	s.borrowed[dataOf(e)] = struct{}{}
	return dataOf(e)
}

// dataOf identifies the bytes of a large string.
func dataOf(e *keyspace.Entry) *byte { return &e.Str(nil)[0] }

// abort ends the snapshot during a write, and frees its copies.
func (s *Snapshot) abort() {
	s.err = ErrSnapshotMemory
	s.drop()
	s.m.aborted = append(s.m.aborted, s)
}

// detachAborted lets the keyspace free what aborted snapshots have retained. It must run between
// commands.
func (m *Machine) detachAborted() {
	for _, s := range m.aborted {
		s.remove()
	}
	m.aborted = nil
}
