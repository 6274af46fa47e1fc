package fsm

import (
	"errors"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file limits the memory of open snapshots. Writes continue while a snapshot is written out,
// so the keyspace calls a hook before each one, in which the snapshot saves the old value. A
// replica cannot refuse a logged write, so the snapshot is aborted if the process is about to run
// out of memory.
//
// Reserving the memory in advance would halve a node's capacity. Making writes wait would let a
// slow reader of the snapshot block the shard.

// ErrSnapshotMemory is the error of a snapshot that was aborted to free memory.
var ErrSnapshotMemory = errors.New("the server has no memory left for the values that changed during " +
	"the snapshot: raise its memory limit, or retry when there are fewer writes")

const (
	// writeRetains is a rough size of what any write retains, apart from the old value.
	writeRetains = 1 << 10
	// A snapshot shares a large collection with the keyspace, and a write copies only the parts
	// that it changes. placeCopies bounds the bytes that are copied for a change at one place in
	// the value. An item of a Bloom filter, for example, changes one page for each hash function.
	placeCopies = 128 << 10
	// A snapshot checks the spare memory again after it has taken 1/allowanceShare of it, because
	// other shards use that memory too.
	allowanceShare = 16
)

// A snapshotGuard is what a machine tells its open snapshots about memory. spare returns the memory
// that would be left for snapshots after the given number of bytes, which is negative if those do
// not fit even after a garbage collection.
type snapshotGuard struct {
	spare     func(int64) int64 // See Options.
	entries   uint64            // Counts the applied entries.
	places    int64             // Command.Scatter of the latest write in this entry, or 0.
	rewritten int64             // Command.Rewrites of that write.
	aborted   []func()          // These remove the hooks of aborted snapshots.
}

// beginWrite records what prepareWrite needs to know about the next command, because the keyspace's
// hook does not pass it on: at how many places it may change a value, by default one for each
// argument, and how many bytes it needs to build a new version of a value beside the old one
// (rewritten, from Command.Rewrites).
func (g *snapshotGuard) beginWrite(cmd *Command, args [][]byte, rewritten int64) {
	if g.places = int64(len(args)); cmd.Scatter != nil {
		g.places = cmd.Scatter(args)
	}
	g.rewritten = rewritten
}

// endEntry follows each log entry. It removes the hooks of aborted snapshots, which is not possible
// during a command, and so lets the keyspace free what they have retained.
func (g *snapshotGuard) endEntry() {
	for _, remove := range g.aborted {
		remove()
	}
	g.aborted, g.places, g.rewritten = nil, 0, 0
	g.entries++
}

// snapshotMemory is the part of a Snapshot that limits its memory.
type snapshotMemory struct {
	guard     *snapshotGuard
	err       error
	allowance int64  // The bytes that it may take before it asks Options.Spare again.
	askedAt   uint64 // The entry for which that holds.
	tooLarge  int    // The smallest string whose copy did not fit, or zero.
}

// affords reports whether the snapshot may take that many more bytes. It asks for the spare memory
// once in each log entry, and again whenever the allowance is used up.
func (s *Snapshot) affords(bytes int) bool {
	if s.allowance -= int64(bytes); s.allowance >= 0 && s.askedAt == s.guard.entries || s.guard.spare == nil {
		return true
	}
	left := s.guard.spare(int64(bytes))
	s.allowance, s.askedAt = left/allowanceShare, s.guard.entries
	return left >= 0
}

// prepareWrite estimates the memory that the snapshot needs to preserve what w is about to change.
// If that is not available, it aborts the snapshot and returns false. view is the snapshot's saved
// state of the slot, or nil if it no longer needs the slot. Even then, a write costs memory,
// because the keyspace is not compacted until the snapshot ends.
func (s *Snapshot) prepareWrite(view *keyspace.SlotView, w keyspace.Written) bool {
	borrowed := s.borrows(w.Value)
	if s.guard.spare == nil && !borrowed {
		return true
	}
	// A command that rebuilds a value has done so before this call, so it is too late to make space
	// for that. Leave space for the next such command, and for its garbage.
	bytes := writeRetains + 2*int(s.guard.rewritten)
	// w.Value is set if a value changes in place or moves to another key. A small value is then
	// copied as a whole, a large collection in parts, and a large string only if the snapshot still
	// reads the same bytes.
	switch e := w.Value; {
	case e == nil && w.Entry != nil:
		s.allowance -= int64(w.Entry.MemUsage()) // It is allocated already, but is not freed.
	case e == nil:
	case !e.Large():
		bytes += e.MemUsage()
	case e.Kind() != keyspace.KindString:
		bytes += int(min(int64(e.MemUsage()), (1+s.guard.places)*placeCopies))
	case borrowed || view != nil && view.Shares(e):
		bytes += e.StrLen()
	}
	if !s.affords(bytes) {
		s.err = ErrSnapshotMemory
		s.drop()
		s.closeViews()
		s.guard.aborted = append(s.guard.aborted, s.remove)
		// A request that cannot be met forces a garbage collection. That frees the snapshot's
		// copies before the write allocates more.
		s.guard.spare(math.MaxInt64 / 2)
		return false
	}
	if borrowed {
		s.large.borrowed.Detach() // Copy the string before the write changes it.
	}
	return true
}

// borrows reports whether the snapshot is writing out the large string e from the keyspace's own
// bytes, as it does if it cannot afford a copy (affordsString). e may be nil.
func (s *Snapshot) borrows(e *keyspace.Entry) bool {
	return s.large != nil && s.large.borrowed != nil && e != nil && e.Kind() == keyspace.KindString &&
		e.Large() && &e.Str(nil)[0] == &s.large.borrowed.Str()[0]
}

// affordsString reports whether the snapshot can copy and compress a string of the given size.
func (s *Snapshot) affordsString(size int) bool {
	if s.tooLarge > 0 && size >= s.tooLarge {
		return false // Each refusal costs a garbage collection.
	}
	copies := 1
	if !s.walker.Uncompressed {
		copies += 2 // The output buffer grows.
	}
	if !s.affords(copies * size) {
		s.tooLarge = size
	}
	return s.tooLarge != size
}
